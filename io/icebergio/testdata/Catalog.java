import java.net.InetSocketAddress;
import java.util.Map;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.*;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.servlet.*;

/**
 * Serves the REST catalog of Iceberg's own tests on 127.0.0.1. The arguments are its port, its SQLite file, and the
 * endpoint of an S3 server with the bucket "files". RESTCatalogServer is equivalent, but listens on all interfaces.
 */
public class Catalog {
  public static void main(String[] args) throws Exception {
    var catalog = new JdbcCatalog();
    catalog.initialize("test", Map.of(
        "uri", "jdbc:sqlite:" + args[1], "clients", "1", "warehouse", "s3://files", "io-impl", "org.apache.iceberg.aws.s3.S3FileIO",
        "s3.endpoint", args[2], "s3.path-style-access", "true", "client.region", "us-east-1",
        "s3.access-key-id", "writer", "s3.secret-access-key", "secret"));
    var handler = new ServletContextHandler();
    handler.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(catalog))), "/*");
    var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])));
    server.setHandler(handler);
    server.start();
  }
}
