import java.util.concurrent.CountDownLatch;

/** A client wakes its caller before it has recorded that it is open. */
public class Order {
  final CountDownLatch connected = new CountDownLatch(1);
  volatile boolean isOpen;

  void handshake() {
    if (Harmless.FIXED) {
      isOpen = true;
      connected.countDown();
      return;
    }
    connected.countDown(); // guilty
    isOpen = true; // guilty
  }

  void connectBlocking() throws InterruptedException {
    new Thread(this::handshake).start();
    connected.await(); // guilty
  }

  public static void main(String[] arguments) throws InterruptedException {
    Harmless.harmlessStart();
    Order client = new Order();
    client.connectBlocking(); // guilty
    if (!client.isOpen) throw new AssertionError("the client is not open"); // guilty
  }
}
