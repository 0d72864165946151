import java.util.ArrayList;
import java.util.List;

/** A server calls its session under its own lock, and the session calls back under its lock. */
public class Deadlock {
  final List<Session> sessions = new ArrayList<>();

  class Session {
    boolean isOpen = true;

    void close() {
      synchronized (Harmless.FIXED ? Deadlock.this : this) { // guilty
        isOpen = false; // guilty
        forget(this); // guilty
      }
    }
  }

  synchronized void forget(Session session) { // guilty
    sessions.remove(session); // guilty
  }

  synchronized void shutDown() { // guilty
    while (!sessions.isEmpty()) sessions.get(0).close(); // guilty
  }

  public static void main(String[] arguments) throws InterruptedException {
    Harmless.harmlessStart();
    Deadlock server = new Deadlock();
    Session session = server.new Session();
    server.sessions.add(session);
    Thread client = new Thread(session::close);
    client.start();
    server.shutDown();
    client.join();
    if (session.isOpen || !server.sessions.isEmpty()) throw new AssertionError("a session is left");
  }
}
