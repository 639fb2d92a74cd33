package cdc_test

import (
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

func TestNewPublicationWithTheOldSlotAndAnOpenTransaction(t *testing.T) {
	d := newDatabase(t, items, two)
	must(t, consume[item](d).Close())
	conn, err := pgx.Connect(ctx, d.URL)
	must(t, err)
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, "BEGIN; "+updateFirst)
	must(t, err)
	committed := make(chan error)
	go func() { // commits once the source is waiting for it
		_, err := conn.Exec(ctx, `DO $$ BEGIN FOR i IN 1..3000 LOOP
			EXIT WHEN EXISTS (SELECT FROM pg_stat_activity WHERE query LIKE 'SELECT 1 WHERE pg_snapshot_xmin%');
			PERFORM pg_sleep(0.01), pg_stat_clear_snapshot(); END LOOP; END $$; COMMIT`)
		committed <- err
	}()
	d.Publication = "another"
	c := consume[item](d)
	must(t, <-committed)
	c.expect("snapshot {1 1 a}", "snapshot {2 0 b}")
	d.exec(updateFirst)
	c.expect("update {1 2 a}")
}

func TestReplicaIdentityUsingThePrimaryKey(t *testing.T) {
	d := newDatabase(t, items, two, "ALTER TABLE items REPLICA IDENTITY USING INDEX items_pkey")
	c := consume[item](d)
	c.take(all)
	d.exec("UPDATE items SET id = 3 WHERE id = 1")
	c.expect("delete {1 0 } without [N Note]", "insert {3 0 a}")
}

func TestOwnerWithoutTheCreatePrivilege(t *testing.T) {
	admin := newDatabase(t, items, two)
	role := admin.Slot
	admin.exec("CREATE ROLE "+role+" LOGIN REPLICATION PASSWORD 'test'", "ALTER TABLE items OWNER TO "+role)
	t.Cleanup(func() {
		admin.exec("DROP OWNED BY " + role)
		must(t, execute(os.Getenv("MILLRACE_POSTGRES"), "DROP ROLE "+role))
	})
	u, err := url.Parse(admin.URL)
	must(t, err)
	u.User = url.UserPassword(role, "test")
	d := admin
	d.URL = u.String()
	d.expectRejection("CREATE privilege on the database")
	admin.exec("GRANT CREATE ON DATABASE " + admin.Slot + " TO " + role)
	c := consume[item](d)
	c.take(all)
	d.exec(updateFirst)
	c.expect("update {1 1 a}")
}

func TestWholeNumericIsReadIntoAnInteger(t *testing.T) {
	type row struct {
		ID   int64
		Null *int32
		List []int
	}
	d := newDatabase(t, `CREATE TABLE items (id numeric(10,2) PRIMARY KEY, "null" numeric, list numeric(4,1)[])`, "INSERT INTO items VALUES (120, NULL, '{0,-10}')")
	c := consume[row](d)
	c.expect("snapshot {120 <nil> [0 -10]}")
	d.exec("INSERT INTO items VALUES (12)")
	c.expect("insert {12 <nil> []}")
	d.exec("INSERT INTO items VALUES (12.5)")
	c.expectError("reading column id into field ID")
}

func TestTransactionTimeoutDoesNotEndTheSnapshot(t *testing.T) {
	d := newDatabase(t, items)
	d.requireVersion(17)
	d.exec(fill)
	c := consume[item](d)
	d.exec("ALTER DATABASE " + d.Slot + " SET transaction_timeout = '500ms'")
	c.take(1)
	time.Sleep(time.Second) // the snapshot's transactions stay open under backpressure
	if got := len(c.take(all)); got != rows-1 {
		t.Errorf("got %d more rows, want %d", got, rows-1)
	}
}
