package dev.holdfast;

import static dev.holdfast.internal.EventLoop.now;

import dev.holdfast.internal.EventLoop;
import dev.holdfast.internal.Json;
import dev.holdfast.internal.Limits;
import dev.holdfast.internal.Log;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.function.Function;

/**
 * The open calls of a client, and its link to a server. A new link sends all open calls again, in
 * order and with the same tokens, so nothing takes effect twice. A forced release has no token, so
 * it fails with "outcome_unknown" instead.
 *
 * <pre>
 * idle ─► dialing ─► linked ─► dialing              the link broke
 *            │          └────► linked and dialing   the server is silent, drains, can't serve
 *            │                                      or asks for a move
 *            └─► idle, and every open call fails    every server rejects the client
 * </pre>
 *
 * Its methods run on the event loop, unless they say otherwise.
 */
final class Connection implements Dialer.Listener {
  /** The part of the client that keeps locks and watches. */
  interface Listener {
    void linked();

    /** Gets the messages that belong to no call. */
    void event(Message event);

    /** Gets the messages of a replaced link, except losses. */
    void lateEvent(Message event);

    /** Returns the time until the first held lock ends, or {@link Limits#FOREVER_MS}. */
    long tick();

    /** Signals the loss of the locks whose deadline has passed. */
    void expire();

    /** A task has failed halfway, and the link was dropped. */
    void recovered();

    /** All open calls have failed, because the client closes or every server rejects it. */
    void failed(HoldfastException error);

    /** The client has given up its cluster, and with it all locks. */
    void startedOver();
  }

  private static final Message NO_RESPONSE = new Message(Map.of());

  final EventLoop loop = new EventLoop(this::recover);
  final Settings settings;
  final EarlyReleases early;
  private final FailureLog failures = new FailureLog(loop);
  private final Listener listener;
  private final Dialer dialer;
  private final Leaving leaving;
  private final OpenCalls open = new OpenCalls();
  private final Map<Link, LateRenewals> replaced = new HashMap<>();
  private long lastId = Link.UNUSED_ID;

  private Link link;
  private long linkedAt;

  /** Time without a message. A pause of this process does not count. */
  private long quietMs;

  /** Why no server can be reached, or null. */
  private volatile HoldfastException trouble;

  /** From when on the current outage is long enough for warnings. */
  private long warnAt = Call.NEVER;

  /** The reasons of the current outage that have had their warning. */
  private final Set<String> warned = new HashSet<>();

  /** One wait or watch that the server has yet to accept, or null, and for how long. */
  private Call stalled;

  private long stalledMs;

  private EventLoop.Timer nextTick;
  private EventLoop.Timer hangUp;
  private long idleAt;
  private long lockMsLeft = Limits.FOREVER_MS;
  private boolean isClosed;

  /**
   * Whether a close was called. It ends standbys at once, but other calls only after the firings.
   */
  private boolean rejectsStandbys;

  Connection(Settings settings, Listener listener) {
    this.settings = settings;
    this.listener = listener;
    this.early = new EarlyReleases(loop, settings);
    this.dialer = new Dialer(loop, settings, this);
    this.leaving = new Leaving(dialer, settings);
  }

  /** Runs on the caller's thread. If the caller leaves, the call's handler gets the reason. */
  <T> T await(Call call, Outcome<T> outcome, Runnable start) {
    if (Thread.currentThread().isInterrupted()) {
      throw HoldfastException.interrupted();
    }
    post(call, start);
    return outcome.awaitInterruptibly(reason -> loop.post(() -> fail(call, reason)));
  }

  /** Posts the task that submits the call. Any thread may call it. */
  void post(Call call, Runnable start) {
    loop.post(start, () -> abort(call));
  }

  /** Runs on the caller's thread, but calls {@code read} on the loop if the call succeeds. */
  <T> T query(Call call, Function<Message, T> read) {
    var outcome = new Outcome<T>(call.giveUpAt);
    call.handler =
        (response, error) -> outcome.settle(error == null ? read.apply(response) : null, error);
    return await(call, outcome, () -> submit(call));
  }

  void submit(Call call) {
    submit(call, 0);
  }

  void submit(Call call, long pauseMs) {
    if (isClosedFor(call)) {
      finish(call, NO_RESPONSE, HoldfastException.closed());
      return;
    } else if (pauseMs > 0) {
      register(call);
      open.resendAt(call, now() + pauseMs);
    } else {
      send(call);
    }
    if (nextTick == null) {
      idleAt = now() + Limits.LINGER_MS;
      scheduleTick(Limits.TICK_MS);
    }
  }

  void forget(Call call) {
    if (open.remove(call)) {
      leaving.forget(call);
    }
  }

  boolean isOpen(Call call) {
    return open.get(call.id) != null;
  }

  /** Sends a request that concerns only the current socket, and ignores the response. */
  void sendOnCurrentLink(Call call) {
    if (link != null) {
      send(call);
      forget(call);
    }
  }

  /** Returns the current link, or null. */
  Link link() {
    return link;
  }

  /** Runs on the caller's thread. */
  void warn(String warning) {
    loop.post(() -> Log.write(Level.WARNING, warning));
    Log.flush(loop);
  }

  /** Explains why the call has no result. Any thread may call it. */
  HoldfastException timeoutOf(Call call) {
    HoldfastException cause = trouble;
    HoldfastException rejection = call.rejection;
    String message = cause == null ? "No response came in time" : cause.getMessage();
    return rejection == null
        ? new UnavailableException(message, cause)
        : new UnavailableException(
            message + "; the last response was " + rejection.getMessage(), rejection);
  }

  /** Each copy gets a new id, so a response is never taken for that of a later copy. */
  private void register(Call call) {
    forget(call);
    call.id = ++lastId;
    if (call.firstId == 0) {
      call.firstId = call.id;
    }
    open.add(call);
  }

  private void send(Call call) {
    if (call.mayHaveForced()) {
      fail(call, new UnavailableException("Its connection was replaced", null));
      return;
    }
    register(call);
    if (link == null) {
      dialer.start();
      return;
    } else if (call.isHeldBack || !link.flow.admits(call)) {
      return;
    }
    call.sentAt = Moment.now();
    call.isInFlight = true;
    if (call.sends++ == 0) {
      call.firstSentAt = call.sentAt.monotonicMs();
    }
    leaving.sent(call);
    long waitMs = Math.min(call.waitUntil - call.sentAt.monotonicMs(), Limits.WAIT_MAX_MS);
    if (waitMs > settings.continueAfterMs()) {
      open.resendAt(call, now() + settings.continueAfterMs());
    }
    Map<String, Object> request = call.toRequest(waitMs);
    link.addDefaultOwner(call.op, request);
    if (call.isEarly && link.hasEarlyRelease) {
      request.put("early", true);
    }
    link.send(request);
  }

  void fail(Call call, HoldfastException error) {
    if (isOpen(call)) {
      finish(call, NO_RESPONSE, call.failureFrom(error));
    }
  }

  private void finish(Call call, Message response, HoldfastException error) {
    loop.guard(
        () -> {
          forget(call);
          early.ended(call, lastId);
          call.handler.done(response, error);
        },
        () -> abort(call));
  }

  private void resend(Call call) {
    guard(call, () -> send(call));
  }

  /** Runs a step of the call, which ends if the step fails halfway. */
  void guard(Call call, Runnable step) {
    loop.guard(step, () -> abort(call));
  }

  /** Ends a call whose task has failed halfway. Its handler may have begun to run before. */
  private void abort(Call call) {
    forget(call);
    early.ended(call, lastId);
    call.handler.done(NO_RESPONSE, call.failureFrom(UnavailableException.failedTask()));
  }

  /** Messages may have been lost in either direction, which a new link makes up for. */
  private void recover(Throwable error) {
    // This comes first, so that holders learn of a loss even if the rest keeps failing.
    listener.expire();
    failures.report(error);
    scheduleTick(Limits.TICK_MS);
    leaving.stop();
    dropLink();
    loop.repair();
    open.recovered();
    listener.recovered();
    if (hasCalls()) {
      dialer.start();
    }
  }

  private void dispatch(Message message) {
    Call call = open.get(message.number("id"));
    if (call == null) {
      if (message.number("id") == Link.UNUSED_ID) {
        link.flow.ponged(id -> Optional.ofNullable(open.get(id)).ifPresent(this::resend));
      } else if (message.string("event").equals("move") && !isClosed) {
        if (open.all().stream().noneMatch(Call::mayHaveForced)) {
          dialer.move(link, message.number("below"));
        }
      } else if (!message.has("id")) {
        listener.event(message);
      }
      return;
    }
    call.isInFlight = false;
    leaving.responded(link, call, message.code());
    boolean isSuccess = message.code().isEmpty();
    if (isSuccess && !dialer.isDialing()) {
      dialer.rounds = 0;
    }
    if (call.isEarly && message.string("event").equals("released")) {
      guard(call, () -> early.returnEarly(call));
      if (isOpen(call)) {
        open.resendAt(call, Call.NEVER);
      }
    } else if (message.has("event")
        || (call.op.equals("watch") && (isSuccess || message.code().equals("cancelled")))) {
      // A wait is in the queue, or a watch is in place. A later watch may have replaced it.
      call.retries = 0;
      call.rejection = null;
      open.unconfirmed.remove(call);
      call.accepted.run();
    } else if (call.op.equals("force") && message.code().equals("outcome_unknown")) {
      finish(call, message, HoldfastException.unknownOutcome(message.toException()));
    } else if (early.isDoubtful(call, message)) {
      // If the call's time runs out first, it fails as a timeout.
      String why = "doubtful, because a release of this client was not confirmed yet";
      long longestMs = Math.min((call.giveUpAt - now()) / 3, Limits.BACKOFF_WAITING_MAX_MS);
      long pauseMs = Math.min(longestMs, Dialer.backoffMs(call.retries++));
      retryAfter(call, new UnavailableException(why, null), pauseMs);
    } else if (isSuccess || !retry(call, message)) {
      finish(call, message, isSuccess ? null : message.toException());
    }
  }

  /** Schedules another copy if the error concerns the server and not the call. */
  private boolean retry(Call call, Message response) {
    String code = response.code();
    // A wait is "cancelled" when a late copy from an earlier link replaces it.
    boolean isTransient =
        response.status() > 502 || code.equals("rate_limited") || code.equals("cancelled");
    if (!isTransient || call.yieldsTo(response)) {
      return false;
    }
    long leftMs = call.giveUpAt - now();
    long pauseMs = Math.min(leftMs / 3, Dialer.backoffMs(call.retries++));
    if (call.needsShortPauses()) {
      pauseMs = Math.min(pauseMs, Limits.BACKOFF_WAITING_MAX_MS);
    }
    pauseMs += response.number("retryAfterMs") / 2;
    if (pauseMs + Limits.TICK_MS >= leftMs) {
      return false;
    }
    retryAfter(call, response.toException(), pauseMs);
    return true;
  }

  private void retryAfter(Call call, HoldfastException rejection, long pauseMs) {
    call.rejection = rejection;
    open.resendAt(call, now() + pauseMs);
    Log.write(Level.DEBUG, "Retrying " + call.op + " after " + rejection.getMessage());
  }

  @Override
  public long pauseMaxMs() {
    long longestMs = Math.max(Limits.RETRY_MIN_MS, lockMsLeft / 3);
    return open.needShortPauses() ? Math.min(longestMs, Limits.BACKOFF_WAITING_MAX_MS) : longestMs;
  }

  @Override
  public void linked(Link found, boolean isPreferred) {
    if (isPreferred && link != null && quietMs < Limits.SILENCE_MS) {
      leaving.stop();
      found.close();
      return;
    }
    replaceLink(found);
    linkedAt = now();
    quietMs = 0;
    trouble = null;
    found.start(messages -> received(found, messages), error -> disconnected(found, error));
    open.all().forEach(this::resend);
    listener.linked();
  }

  @Override
  public void checkCluster() {
    HoldfastException mismatch =
        link == null ? null : dialer.cluster.mismatch(link.endpoint, link.cluster);
    if (mismatch != null) {
      disconnected(link, mismatch);
    }
  }

  @Override
  public void attemptFailed(HoldfastException error) {
    if (trouble == null) {
      warnAt = now() + warningMs();
      warned.clear();
    }
    trouble = error;
    Log.write(Level.DEBUG, "Reconnecting: " + error.getMessage());
    warnOfNewReason(now());
  }

  private void warnOfNewReason(long now) {
    if (warned.size() >= Limits.OUTAGE_REASONS_MAX) {
      warned.clear();
    }
    if (trouble != null && now >= warnAt && hasCalls() && warned.add(trouble.getMessage())) {
      warnOf("can't be reached", trouble);
    }
  }

  @Override
  public void rejected(HoldfastException error) {
    replaceLink(null);
    open.all().forEach(call -> fail(call, error));
    listener.failed(error);
  }

  @Override
  public void startOver() {
    dropLink();
    listener.startedOver();
  }

  private void dropLink() {
    if (link != null) {
      link.close();
      link = null;
    }
  }

  private void replaceLink(Link next) {
    leaving.stop();
    Link old = link;
    link = next;
    if (old != null) {
      replaced.put(old, new LateRenewals(open));
      Queue<Call> moving = new ArrayDeque<>(open.all());
      loop.after(Limits.OVERLAP_MS, () -> retire(old, next, moving));
    }
  }

  /** Closes a replaced link once the next one has queued its waits, and its renewals have ended. */
  private void retire(Link old, Link next, Queue<Call> moving) {
    boolean hasBacklog = next != null && next.flow.hasBacklog();
    while (!hasBacklog && !moving.isEmpty() && !isMovingWait(moving.element())) {
      moving.remove();
    }
    if ((next != null && next == link && !moving.isEmpty()) || replaced.get(old).areAwaited()) {
      loop.after(Limits.OVERLAP_MS, () -> retire(old, next, moving));
    } else {
      replaced.remove(old);
      old.close();
    }
  }

  private boolean isMovingWait(Call call) {
    return isOpen(call) && call.waitUntil > 0 && call.sends > 1 && call.isUnconfirmed();
  }

  private void received(Link from, List<Message> messages) {
    if (from == link) {
      if (quietMs >= Limits.SILENCE_MS && !leaving.isSearching()) {
        leaving.stop();
      }
      quietMs = 0;
      trouble = null;
      dialer.cluster.found();
      messages.forEach(this::dispatch);
    } else {
      messages.forEach(message -> receivedLate(from, message));
    }
  }

  private void receivedLate(Link from, Message message) {
    LateRenewals renewals = dialer.cluster.isReplaced(from.cluster) ? null : replaced.get(from);
    LateRenewals.Copy older = renewals == null ? null : renewals.succeeded(message);
    if (older != null) {
      renewedLate(from, older.call(), older.sentAt(), message);
    } else if (message.string("event").equals("lost")) {
      listener.event(message);
    } else {
      listener.lateEvent(message);
    }
  }

  private void renewedLate(Link from, Call renewal, Moment sentAt, Message success) {
    Moment lastSentAt = renewal.sentAt;
    long resendAt = renewal.resendAt;
    renewal.sentAt = sentAt;
    leaving.responded(from, renewal, "");
    finish(renewal, success, null);
    if (renewal.staysOpen.test(renewal)) {
      renewal.sentAt = lastSentAt;
      renewal.firstSentAt = lastSentAt.monotonicMs();
      open.add(renewal);
      open.resendAt(renewal, resendAt);
      if (renewal.isInFlight) {
        leaving.sent(renewal);
      }
    }
  }

  private void disconnected(Link broken, HoldfastException error) {
    broken.close();
    if (broken != link) {
      return;
    }
    link = null;
    // A link that only carried waits may have worked for hours without a final response.
    if (!dialer.isDialing() && (dialer.rounds == 0 || now() - linkedAt > Limits.BACKOFF_MAX_MS)) {
      dialer.rounds = 1;
    }
    if (nextTick != null) {
      attemptFailed(error);
      dialer.start();
    }
  }

  /** Keeps a silent link until there is a new one, because its server may only be slow. */
  private void checkLink(long elapsedMs) {
    if (quietMs < Limits.PING_AFTER_MS && quietMs + elapsedMs >= Limits.PING_AFTER_MS) {
      link.send(Link.PING);
    }
    quietMs += elapsedMs;
    if (quietMs < Limits.SILENCE_MS) {
      leaving.tick(link);
    } else if (quietMs > Limits.SILENCE_MS + settings.patienceMs()) {
      disconnected(link, UnavailableException.silent(link.endpoint));
    } else if (!dialer.isDialing()) {
      attemptFailed(UnavailableException.silent(link.endpoint));
      dialer.start();
    }
  }

  private void scheduleTick(long delayMs) {
    loop.cancel(hangUp);
    loop.cancel(nextTick);
    nextTick = loop.after(delayMs, () -> tick(delayMs));
  }

  private void tick(long elapsedMs) {
    scheduleTick(Limits.TICK_MS);
    long now = now();
    lockMsLeft = listener.tick();
    if (lockMsLeft < Limits.TICK_MS) {
      scheduleTick(Math.max(0, now + lockMsLeft - now()));
    }
    for (Call call : open.takeDue(now)) {
      if (now >= call.giveUpAt) {
        fail(call, timeoutOf(call));
      } else if (now >= call.resendAt && isOpen(call)) {
        resend(call);
      }
    }
    checkProgress(now, elapsedMs);
    if (hasCalls() || lockMsLeft < Limits.FOREVER_MS) {
      idleAt = now + Limits.LINGER_MS;
      if (link != null) {
        leaving.checkCalls(link, elapsedMs);
        checkLink(elapsedMs);
      }
    } else if (isClosed || now > idleAt) {
      rest();
    }
  }

  /** Elections and watches retry for ever, so an outage would otherwise never show. */
  private void checkProgress(long now, long elapsedMs) {
    warnOfNewReason(now);
    if (trouble != null || !open.unconfirmed.contains(stalled)) {
      stalled = open.unconfirmed.isEmpty() ? null : open.unconfirmed.iterator().next();
      stalledMs = 0;
      return;
    }
    if (stalledMs < warningMs() && warningMs() <= stalledMs + elapsedMs) {
      warnOf("has not accepted a wait or watch of " + Json.write(stalled.name), timeoutOf(stalled));
    }
    stalledMs += elapsedMs;
  }

  private long warningMs() {
    return Math.min(settings.timeoutMs(), Limits.OUTAGE_WARNING_MS);
  }

  private void warnOf(String problem, HoldfastException cause) {
    String subject = "Holdfast at " + settings.endpoints();
    Log.write(Level.WARNING, subject + " " + problem + ", still trying: " + cause.getMessage());
  }

  private void rest() {
    early.rest();
    leaving.stop();
    dialer.rounds = 0;
    loop.cancel(nextTick);
    nextTick = null;
    if (isClosed) {
      hangUp();
    } else if (link != null) {
      // The threads of a link keep alive a client that the program has dropped.
      hangUp = loop.after(Limits.HANG_UP_AFTER_MS, this::hangUp);
    }
  }

  private void hangUp() {
    leaving.stop();
    replaced.keySet().forEach(Link::close);
    dropLink();
  }

  boolean hasCalls() {
    return !open.isEmpty();
  }

  boolean isClosed() {
    return isClosed;
  }

  boolean isClosedFor(Call call) {
    return isClosed ? !call.outlivesClose : rejectsStandbys && call.standsBy();
  }

  void endStandbys() {
    rejectsStandbys = true;
    failClosedCalls();
  }

  void beginClosing() {
    isClosed = true;
    failClosedCalls();
    listener.failed(HoldfastException.closed());
  }

  private void failClosedCalls() {
    open.all().stream()
        .filter(this::isClosedFor)
        .forEach(call -> fail(call, HoldfastException.closed()));
  }

  /** Lets all threads end. A later release connects again, for as long as it takes. */
  void close() {
    rest();
    failures.flush();
    loop.cancelAll();
    open.all().forEach(call -> fail(call, HoldfastException.closed()));
  }
}
