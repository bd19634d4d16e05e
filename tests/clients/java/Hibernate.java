// Hibernate: tables made, checked and changed from entities, and what it does with their rows.
import jakarta.persistence.CascadeType;
import jakarta.persistence.CheckConstraint;
import jakarta.persistence.Column;
import jakarta.persistence.Entity;
import jakarta.persistence.EnumType;
import jakarta.persistence.Enumerated;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.Index;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.OrderBy;
import jakarta.persistence.Table;
import jakarta.persistence.Version;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.ColumnDefault;
import org.hibernate.annotations.CreationTimestamp;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.annotations.OnDelete;
import org.hibernate.annotations.OnDeleteAction;
import org.hibernate.cfg.Configuration;
import org.hibernate.exception.ConstraintViolationException;
import org.hibernate.type.SqlTypes;

public class Hibernate {
    static final Logger LOG = Logger.getLogger("org.hibernate");

    enum Status { OPEN, PAID }

    /** Somebody who orders. */
    @Entity(name = "Customer")
    @Table(name = "customers", indexes = @Index(name = "by_name", columnList = "name"))
    static class Customer {
        @Id @GeneratedValue Long id;
        @Version int version;
        @Column(nullable = false, unique = true, length = 120) String email;
        @Column(nullable = false, length = 80) String name;
        @JdbcTypeCode(SqlTypes.JSON) Map<String, Object> settings = Map.of();
        @OneToMany(mappedBy = "customer", cascade = CascadeType.ALL) @OrderBy("total") List<Order> orders = new ArrayList<>();

        Customer() {}

        Customer(String email, String name) {
            this.email = email;
            this.name = name;
        }
    }

    /** What one customer has ordered at once. */
    @Entity(name = "Order")
    @Table(name = "orders", check = @CheckConstraint(name = "total_is_positive", constraint = "total >= 0"))
    static class Order {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        @ManyToOne(optional = false) @OnDelete(action = OnDeleteAction.CASCADE) Customer customer;
        @Enumerated(EnumType.STRING) Status status = Status.OPEN;
        String[] labels = {};
        @Column(nullable = false, precision = 10, scale = 2) BigDecimal total;
        @CreationTimestamp java.time.Instant placed;

        Order() {}

        Order(Customer customer, String total, String... labels) {
            this.customer = customer;
            this.total = new BigDecimal(total);
            this.labels = labels;
        }
    }

    /** The second version of an order. */
    @Entity(name = "RemarkedOrder")
    @Table(name = "orders")
    static class RemarkedOrder {
        @Id Long id;
        @Column(nullable = false) @ColumnDefault("'none'") String remark;
    }

    static void same(Object got, Object want, String what) {
        if (!Objects.deepEquals(got, want)) {
            throw new AssertionError(what + ": got " + got + ", want " + want);
        }
    }

    /** A factory that does with the tables what `action` says: Hibernate's `hbm2ddl.auto`. */
    static SessionFactory open(String action, Class<?>... entities) {
        Map<String, String> env = System.getenv();
        String url = "jdbc:postgresql://%s:%s/%s".formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE"));
        if (env.containsKey("PGSSLROOTCERT")) {
            url += "?sslmode=verify-full&sslrootcert=" + env.get("PGSSLROOTCERT");
        }
        Configuration configuration = new Configuration()
            .setProperty("hibernate.connection.url", url)
            .setProperty("hibernate.connection.username", env.get("PGUSER"))
            .setProperty("hibernate.connection.password", env.getOrDefault("PGPASSWORD", ""))
            .setProperty("hibernate.hbm2ddl.auto", action)
            .setProperty("hibernate.hbm2ddl.halt_on_error", "true");
        Arrays.stream(entities).forEach(configuration::addAnnotatedClass);
        return configuration.buildSessionFactory();
    }

    /** The constraint that a change runs into. */
    static String rejected(SessionFactory factory, Object entity) {
        try {
            factory.inTransaction(session -> session.persist(entity));
        } catch (ConstraintViolationException error) {
            return error.getConstraintName();
        }
        throw new AssertionError("nothing was rejected");
    }

    /** Relations, JSON, arrays, enums, upserts, versions and constraints. */
    static void useEntities(SessionFactory factory) {
        Customer ann = new Customer("ann@example.org", "Ann");
        ann.settings = Map.of("news", true, "langs", List.of("en", "pl"));
        ann.orders.addAll(List.of(new Order(ann, "34.99", "gift", "fragile"), new Order(ann, "5")));
        factory.inTransaction(session -> {
            session.persist(ann);
            session.persist(new Customer("bob@example.org", "Bob"));
        });
        same(rejected(factory, new Order(ann, "-1")), "total_is_positive", "a check");

        factory.inTransaction(session -> {
            Customer found = session.createSelectionQuery(
                "from Customer c join fetch c.orders where c.email like 'ann%'", Customer.class).getSingleResult();
            same(found.settings, ann.settings, "JSON");
            same(found.orders.stream().map(order -> order.total.toString()).toList(), List.of("5.00", "34.99"), "orders");
            same(found.orders.get(1).labels, new String[] {"gift", "fragile"}, "array");
            found.orders.get(1).status = Status.PAID;
        });
        factory.inTransaction(session -> {
            List<Long> gifts = session.createSelectionQuery(
                "select id from Order where array_contains(labels, 'gift') and status = PAID", Long.class).getResultList();
            same(gifts.size(), 1, "found by label and status");
            session.createMutationQuery("insert into Customer (email, name, version) values ('bob@example.org', 'Rob', 0)"
                + " on conflict (email) do update set name = excluded.name").executeUpdate();
            String name = session.createSelectionQuery("select name from Customer where email like 'bob%'", String.class)
                .getSingleResult();
            same(name, "Rob", "upsert");
        });
        factory.inTransaction(session -> session.createMutationQuery("delete Customer where name = 'Ann'").executeUpdate());
        long left = factory.fromSession(s -> s.createSelectionQuery("select count(*) from Order", Long.class).getSingleResult());
        same(left, 0L, "orders of a deleted customer");
    }

    public static void main(String[] args) {
        LOG.setLevel(Level.OFF); // errors arrive as exceptions
        try (SessionFactory factory = open("create", Customer.class, Order.class)) {
            useEntities(factory);
            open("update", Customer.class, Order.class, RemarkedOrder.class).close();
            open("validate", Customer.class, Order.class, RemarkedOrder.class).close();
            factory.getSchemaManager().dropMappedObjects(false);
            Number left = factory.fromSession(session -> session.createNativeQuery(
                "select count(*) from pg_class where relnamespace = 'public'::regnamespace", Long.class).getSingleResult());
            same(left, 0L, "relations left");
        }
        System.out.println("Hibernate " + org.hibernate.Version.getVersionString() + ": tables made, changed and dropped");
    }
}
