package dev.holdfast;

import static java.util.stream.Collectors.toSet;
import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.holdfast.internal.Endpoint;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class ChoiceTest {
  private final Link first = link("first", 100, "a");
  private final Link near = link("near", 110, "b");
  private final Link far = link("far", 180, "b");
  private final List<Link> all = List.of(first, near, far);

  private static Link link(String host, long openedAt, String cluster) {
    var link = new Link(null, Endpoint.parse("http://" + host), null);
    link.openedAt = openedAt;
    link.cluster = new ClusterReport(cluster, false, 0);
    return link;
  }

  private static Set<Link> picks(Choice choice, Endpoint preferred) {
    return Stream.generate(() -> choice.pick(preferred)).limit(100).collect(toSet());
  }

  @Test
  void onlyNearServersAreDrawnOrPreferred() {
    var choice = new Choice(all, Map.of());
    assertEquals(Set.of(first, near), picks(choice, far.endpoint));
    assertEquals(Set.of(near), picks(choice, near.endpoint));
  }

  @Test
  void serversThatWereLeftComeLast() {
    var leftAt = Map.of(first.endpoint, 2L, near.endpoint, 1L);
    assertEquals(Set.of(far), picks(new Choice(all, leftAt), null));
    var withoutOthers = new Choice(List.of(first, near), leftAt);
    assertEquals(1_100, withoutOthers.dueAt(0));
    assertEquals(near, withoutOthers.pick(null));
  }

  @Test
  void aNewClientWaitsForAMajority() {
    var tie = new Choice(List.of(first, near), Map.of());
    assertEquals("a", tie.commonestCluster().id());
    assertEquals(200, tie.dueAt(3));
    var majority = new Choice(all, Map.of());
    assertEquals("b", majority.commonestCluster().id());
    assertEquals(115, majority.dueAt(3));
  }
}
