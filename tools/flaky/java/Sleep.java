import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;

/** The test trusts that an entry with a lifetime of 50 ms is gone after 250 ms. */
public class Sleep {
  final Map<String, String> entries = new ConcurrentHashMap<>();
  final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();

  Future<?> put(String key, String value) {
    entries.put(key, value);
    return timer.schedule(() -> evict(key), 50, TimeUnit.MILLISECONDS); // guilty
  }

  void evict(String key) { // guilty
    entries.remove(key); // guilty
  }

  public static void main(String[] arguments) throws Exception {
    Harmless.harmlessStart();
    Sleep cache = new Sleep();
    Future<?> eviction = cache.put("user", "alice");
    if (Harmless.FIXED) {
      eviction.get();
    } else {
      Thread.sleep(250); // guilty
    }
    boolean isCached = cache.entries.containsKey("user"); // guilty
    cache.timer.shutdown();
    if (isCached) throw new AssertionError("the entry has not expired");
  }
}
