package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import dev.holdfast.internal.Json;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;

class ProcessOwnerTest {
  @Test
  void isCleanedAndCutAsInEveryClient() throws Exception {
    Path cases = Path.of("../../../test/conformance/default-owners.json");
    assumeTrue(Files.exists(cases), "the cases are only in the repository");
    for (Object row : (List<?>) Json.read(Files.readString(cases))) {
      List<?> one = (List<?>) row;
      long pid = ((Number) one.get(2)).longValue();
      assertEquals(one.get(3), ProcessOwner.of((String) one.get(0), (String) one.get(1), pid));
    }
  }

  @Test
  void namesTheJarOrTheMainClassWithoutArguments() {
    String jar = "/opt/my shop/orders-1.2.jar";
    assertEquals("orders-1.2", ProcessOwner.programOf(jar + " --password a.b", jar));
    assertEquals("Orders", ProcessOwner.programOf("com.shop.Orders --password a.b", jar));
    assertEquals("Orders", ProcessOwner.programOf("shop/com.shop.Orders", ""));
  }
}
