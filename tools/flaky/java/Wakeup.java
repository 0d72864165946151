import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;

/** A consumer looks at its queue outside the monitor, and can miss the notification. */
public class Wakeup {
  final Queue<String> messages = new ConcurrentLinkedQueue<>();

  synchronized void put(String message) { // guilty
    messages.add(message); // guilty
    notifyAll(); // guilty
  }

  String take() throws InterruptedException {
    while (messages.isEmpty()) { // guilty
      synchronized (this) { // guilty
        if (!Harmless.FIXED || messages.isEmpty()) wait(); // guilty
      }
    }
    return messages.remove();
  }

  public static void main(String[] arguments) throws InterruptedException {
    Harmless.harmlessStart();
    Wakeup mailbox = new Wakeup();
    new Thread(() -> mailbox.put("ping")).start();
    if (!mailbox.take().equals("ping")) throw new AssertionError("the message is wrong");
  }
}
