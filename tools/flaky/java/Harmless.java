import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;

/** Background work that is correct in every order of threads. The JVM waits for its end. */
class Harmless {
  static final boolean FIXED = "1".equals(System.getenv("FIXED"));

  private static final int[] counts = new int[3];
  private static final BlockingQueue<Integer> log = new LinkedBlockingQueue<>();

  /** Runs one batch of threads, and starts a second one. */
  static void harmlessStart() throws InterruptedException {
    for (Thread thread : harmlessSpawn()) thread.join();
    harmlessSpawn();
  }

  private static List<Thread> harmlessSpawn() {
    List<Thread> threads = new ArrayList<>();
    for (int i = 0; i < counts.length; i++) {
      int id = i;
      threads.add(new Thread(() -> harmlessWork(id)));
      threads.get(id).start();
    }
    return threads;
  }

  private static void harmlessWork(int id) {
    for (int step = 0; step < 8; step++) {
      synchronized (counts) {
        counts[id]++;
      }
      log.add(step);
      if (step % 2 == 1) LockSupport.parkNanos(100_000);
    }
  }
}
