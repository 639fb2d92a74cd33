import java.lang.reflect.Field;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Arrays;

/** Runs the main class in the first argument, with the loopback address as the default address of servers. */
public class Loopback {
  public static void main(String[] args) throws Exception {
    // Java has no setting for this address, but caches it in a field.
    Object addresses = field(InetAddress.class, "impl").get(null);
    field(addresses.getClass(), "anyLocalAddress").set(addresses, InetAddress.getLoopbackAddress());
    if (!new InetSocketAddress(0).getAddress().isLoopbackAddress()) {
      throw new IllegalStateException("this JVM would listen on all interfaces; use Java 17");
    }

    Object rest = Arrays.copyOfRange(args, 1, args.length);
    Class<?> program = ClassLoader.getSystemClassLoader().loadClass(args[0]);
    program.getMethod("main", String[].class).invoke(null, rest);
  }

  private static Field field(Class<?> owner, String name) throws NoSuchFieldException {
    Field field = owner.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
