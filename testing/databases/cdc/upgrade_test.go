package cdc_test

import (
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
)

type (
	shopOrder    struct{ ID, Customer, Cents int64 }
	shopCustomer struct{ ID, Region int64 }
	shopResult   struct{ ID, Value int64 }
	shopTable    = model.PCollection[model.KV[int64, int64]]
)

// shop mirrors the large orders with the regions of their customers. Its flags select the version.
var shop = killtest.Program{Name: "shop", Run: func(string) error {
	flags := flag.NewFlagSet("shop", flag.ExitOnError)
	url, slot := flags.String("db", "", "database URL"), flags.String("slot", "", "prefix of the slots")
	minimum := flags.Int64("minimum", 100, "cents of the smallest large order")
	spend, audit := flags.Bool("spend", false, "also sum per region"), flags.Bool("audit", false, "also mirror the customers")
	local.Program{Flags: flags, Build: func(p *model.Pipeline) error {
		db, err := sql.Open("pgx", *url)
		if err != nil {
			return err
		}
		mirror := func(c shopTable, table string) {
			row := func(r model.KV[int64, int64]) shopResult { return shopResult{r.Key, r.Value} }
			sqlio.Write(transforms.Changes(c), db, table, sqlio.UpsertChanges(table, row, "id"), sqlio.WriteOptions{})
		}
		orders := pgio.Table(p, pgio.Options{URL: *url, Table: "orders", Slot: *slot + "_o"}, func(o shopOrder) int64 { return o.ID }, model.Name("orders"))
		customers := pgio.Table(p, pgio.Options{URL: *url, Table: "customers", Slot: *slot + "_c"}, func(c shopCustomer) int64 { return c.ID }, model.Name("customers"))
		if *audit { // before the other sinks, whose generated names therefore change
			mirror(transforms.Map(customers, func(c model.KV[int64, shopCustomer]) model.KV[int64, int64] { return model.KVOf(c.Key, c.Value.Region) }), "audit")
		}
		large := transforms.Filter(orders, func(o model.KV[int64, shopOrder]) bool { return o.Value.Cents >= *minimum })
		sales := transforms.JoinByForeignKey(large, customers, func(_ int64, o shopOrder) int64 { return o.Customer },
			func(_ int64, o shopOrder, c shopCustomer) model.KV[int64, int64] {
				return model.KVOf(c.Region, o.Cents)
			}, model.Name("sales"))
		mirror(transforms.Map(sales, func(s model.KV[int64, model.KV[int64, int64]]) model.KV[int64, int64] {
			return model.KVOf(s.Key, s.Value.Key)
		}), "regions")
		if *spend {
			mirror(transforms.CombinePerKey(transforms.Values(sales), transforms.Sum[int64], model.Name("spend")), "spend")
		}
		return nil
	}}.Main()
	return nil
}}

// A shopDeployment runs versions of the shop program as processes that share a database and a state directory.
type shopDeployment struct {
	database
	dir    string
	writes int
}

func (d *shopDeployment) command(flags ...string) *exec.Cmd {
	common := []string{"-db", d.URL, "-slot", d.Slot, "-state-dir", filepath.Join(d.dir, "state"), "-checkpoint-every", "100ms", "-parallelism", "2"}
	cmd := exec.CommandContext(d.t.Context(), os.Args[0], append(common, flags...)...)
	cmd.Env = append(os.Environ(), "MILLRACE_KILLTEST_PROGRAM="+shop.Name)
	return cmd
}

// plan checks that the plan diff of a version succeeds and contains the given parts.
func (d *shopDeployment) plan(flags []string, parts ...string) string {
	d.t.Helper()
	out, err := d.command(append(flags, "-plan-diff", "-strict")...).CombinedOutput()
	d.t.Logf("-plan-diff %v:\n%s", flags, out)
	must(d.t, err)
	for _, part := range parts {
		if !strings.Contains(string(out), part) {
			d.t.Fatalf("the plan diff lacks %q", part)
		}
	}
	return string(out)
}

// write commits a transaction that inserts, updates and deletes rows of both tables.
func (d *shopDeployment) write() error {
	d.writes++
	return execute(d.URL, fmt.Sprintf(`
		INSERT INTO orders VALUES (10000 + %[1]d, %[1]d %% 50, %[1]d * 37 %% 1000);
		UPDATE orders SET cents = (cents + 311) %% 1000, customer = (customer + 1) %% 50 WHERE id %% 499 = %[1]d %% 499;
		DELETE FROM orders WHERE id = %[1]d * 7;
		INSERT INTO customers VALUES (%[1]d %% 50, %[1]d %% 7) ON CONFLICT (id) DO UPDATE SET region = excluded.region;
		DELETE FROM customers WHERE id = (%[1]d + 3) %% 50`, d.writes))
}

// deploy runs a version while the tables change, and waits until each mirror equals its query. It then ends the process
// with the signal while the tables change again.
func (d *shopDeployment) deploy(flags []string, queries map[string]string, signal syscall.Signal) {
	d.t.Helper()
	var log strings.Builder
	cmd, exited := d.command(flags...), make(chan struct{})
	cmd.Stderr = &log
	must(d.t, cmd.Start())
	var exit error
	go func() { exit = cmd.Wait(); close(exited) }()
	defer func() {
		_ = cmd.Process.Kill() // fails if the process has ended
		<-exited
		d.t.Logf("%v:\n%s", flags, log.String())
	}()
	for range 2 { // the second round changes the rebuilt results
		for range 20 {
			must(d.t, d.write())
		}
		for table, query := range queries {
			eventually(d.t, table+" equals "+query, func() bool {
				select {
				case <-exited:
					d.t.Fatalf("the job has ended: %v", exit)
				default:
				}
				return d.int(fmt.Sprintf("SELECT count(*) FROM ((TABLE %s EXCEPT %s) UNION ALL (%[2]s EXCEPT TABLE %[1]s)) AS differences", table, query)) == 0
			})
		}
	}
	var writer sync.WaitGroup
	defer writer.Wait()
	must(d.t, d.write())
	writer.Go(func() {
		if err := errors.Join(d.write(), d.write(), d.write()); err != nil {
			d.t.Error(err)
		}
	})
	must(d.t, cmd.Process.Signal(signal))
	if <-exited; signal == syscall.SIGTERM {
		must(d.t, exit)
	}
}

// Each version of a running shop converges to the results of SQL, whether its predecessor was stopped or killed.
func TestUpgradedShopEqualsSQL(t *testing.T) {
	d := &shopDeployment{dir: t.TempDir(), database: newDatabase(t,
		"CREATE TABLE orders (id bigint PRIMARY KEY, customer bigint NOT NULL, cents bigint NOT NULL)",
		"CREATE TABLE customers (id bigint PRIMARY KEY, region bigint NOT NULL)",
		"INSERT INTO orders SELECT i, i % 50, i * 13 % 1000 FROM generate_series(1, 3000) AS i",
		"INSERT INTO customers SELECT i, i % 5 FROM generate_series(0, 49) AS i",
		"CREATE TABLE regions (id bigint PRIMARY KEY, value bigint); CREATE TABLE spend (LIKE regions INCLUDING ALL); CREATE TABLE audit (LIKE regions INCLUDING ALL)")}
	queries := map[string]string{}
	setMinimum := func(cents int, summed bool) {
		sales := fmt.Sprint("FROM orders o JOIN customers c ON c.id = o.customer WHERE cents >= ", cents)
		if queries["regions"] = "SELECT o.id, region " + sales; summed {
			queries["spend"] = "SELECT region, sum(cents) " + sales + " GROUP BY region"
		}
	}
	setMinimum(100, false)
	d.deploy(nil, queries, syscall.SIGTERM)

	flags := []string{"-spend"}
	setMinimum(100, true)
	d.plan(flags, "rebuild state   spend/", "filled from sales/Rows")
	d.deploy(flags, queries, syscall.SIGKILL)

	flags = []string{"-spend", "-minimum", "600"}
	setMinimum(600, true)
	d.plan(flags, "the functions that feed it now give other rows", "corrected from")
	d.deploy(flags, queries, syscall.SIGKILL)

	flags = []string{"-spend", "-minimum", "600", "-audit"}
	queries["audit"] = "TABLE customers"
	d.plan(flags, "filled from customers/")
	d.deploy(flags, queries, syscall.SIGTERM)

	flags = []string{"-spend", "-minimum", "300", "-audit"}
	setMinimum(300, true)
	d.deploy(flags, queries, syscall.SIGTERM)

	if diff := d.plan(flags); strings.Contains(diff, "rebuild") || strings.Contains(diff, "correct") {
		t.Error("an unchanged version needs an upgrade")
	}
}
