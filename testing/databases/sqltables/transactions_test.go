package sqltables_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

var (
	transactions = flag.Int("transactions", 60, "random transactions between two restarts of TestEachCommitIsAnAnswerOfTheDatabase")
	seed         = flag.Uint64("seed", 1, "seed of those transactions, and of the first history")
)

// A shopQuery returns the columns k and v. It has another text once the table branches and the column tier are added.
type shopQuery struct{ first, edited string }

var shopQueries = []shopQuery{
	{first: "SELECT 0, sum(cents) FROM accounts"},
	{first: "SELECT 0, count(*) FROM accounts"},
	{first: "SELECT branch, sum(cents) FROM accounts GROUP BY branch"},
	{first: "SELECT 0, (SELECT sum(cents) FROM accounts) + (SELECT coalesce(sum(cents), 0) FROM orders)"},
	{first: "SELECT 0, 100 * count(*) FILTER (WHERE paid) / count(*) FROM orders"},
	{first: "SELECT o.id, o.cents / (SELECT count(*) FROM items i WHERE i.order_id = o.id) FROM orders o"},
	{first: "SELECT a.branch, sum(o.cents) FROM orders o LEFT JOIN accounts a ON a.id = o.account GROUP BY a.branch"},
	{first: "SELECT o.id, a.cents FROM orders o LEFT JOIN accounts a ON a.id = o.account"},
	{first: "SELECT a.id, count(o.id) FROM accounts a LEFT JOIN orders o ON o.account = a.id GROUP BY a.id"},
	{first: "SELECT 0, count(*) FROM orders o WHERE NOT EXISTS (SELECT 1 FROM items i WHERE i.order_id = o.id)"},
	{first: "SELECT 0, count(*) FROM orders o FULL JOIN items i ON i.order_id = o.id WHERE o.id IS NULL OR i.id IS NULL"},
	{first: "SELECT o.account, sum(i.quantity) FROM orders o JOIN items i ON i.order_id = o.id GROUP BY o.account"},
	{first: "SELECT id, cents FROM accounts ORDER BY cents DESC, id LIMIT 3"},
	{first: "SELECT id, rank() OVER (PARTITION BY branch ORDER BY cents) FROM accounts"},
	{first: "SELECT 0, max(cents) - min(cents) FROM accounts"},
	{first: "SELECT 0, count(DISTINCT account) FROM orders WHERE NOT paid"},
	{first: "SELECT id, 1000 * cents / (SELECT sum(cents) FROM accounts) FROM accounts"},
	{first: "SELECT id, cents FROM accounts WHERE id IN (SELECT account FROM orders WHERE paid)"},
	{first: "SELECT account, count(*) FROM orders GROUP BY account HAVING count(*) > 1"},
	{first: "SELECT 0, sum(c) FROM (SELECT cents AS c FROM accounts UNION ALL SELECT cents FROM orders) u"},
	{
		first:  "SELECT branch, count(*) FROM accounts GROUP BY branch",
		edited: "SELECT b.id, sum(a.cents * b.rate) FROM accounts a JOIN branches b ON b.id = a.branch GROUP BY b.id",
	},
	{first: "SELECT id, cents FROM accounts", edited: "SELECT id, cents * tier FROM accounts"},
}

func (q shopQuery) text(isEdited bool) string {
	if isEdited && q.edited != "" {
		return q.edited
	}
	return q.first
}

// A shop is a database whose transactions move money between accounts and orders. It records the answer to each query at
// each commit, and a trigger records each commit of a sink.
type shop struct {
	*database
	random  *rand.Rand
	nextID  int
	answers [][]string // by query, in the order of the commits
}

const rowsAsText = "SELECT coalesce(string_agg(concat(k, ':', v::bigint), ' ' ORDER BY k), '') FROM (%s) q(k, v)"

func newShop(t *testing.T) *shop {
	s := &shop{database: newPostgres(t), random: rand.New(rand.NewPCG(*seed, 0)), answers: make([][]string, len(shopQueries))}
	s.SetMaxOpenConns(1)
	s.exec("SET jit = off") // compiling the queries would take most of the time
	s.exec(`CREATE TABLE accounts (id int PRIMARY KEY, branch int, cents bigint, tier int);
		CREATE TABLE orders (id int PRIMARY KEY, account int, paid boolean, cents bigint);
		CREATE TABLE items (id int PRIMARY KEY, order_id int, quantity int);
		CREATE TABLE branches (id int PRIMARY KEY, rate int);
		INSERT INTO accounts SELECT n, n % 3, 4000, 1 + n % 2 FROM generate_series(0, 9) n;
		INSERT INTO orders VALUES (0, 0, true, 0);
		INSERT INTO items VALUES (0, 0, 1);
		INSERT INTO branches VALUES (0, 2), (1, 3), (2, 5);

		CREATE TABLE commits (n serial, sink text, transaction xid8, result text, UNIQUE (sink, transaction));
		CREATE FUNCTION record_commit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			EXECUTE format($f$INSERT INTO commits (sink, transaction, result) VALUES ($1, pg_current_xact_id(), (` + fmt.Sprintf(rowsAsText, "TABLE %I") + `))
				ON CONFLICT DO NOTHING$f$, TG_TABLE_NAME) USING TG_TABLE_NAME;
			RETURN NULL;
		END $$`)
	for i := range shopQueries {
		s.exec(fmt.Sprintf(`CREATE TABLE sink%d (k int PRIMARY KEY, v bigint NOT NULL);
			CREATE CONSTRAINT TRIGGER record AFTER INSERT OR UPDATE OR DELETE ON sink%[1]d INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION record_commit()`, i))
	}
	s.recordAnswers()
	return s
}

func capturedTable(name, columns, options string) string {
	return fmt.Sprintf("CREATE TABLE %s (%s) WITH (connector = 'postgres-cdc', url = env('DB')%s);\n", name, columns, options)
}

func (s *shop) script(isEdited bool) string {
	accounts := "id int PRIMARY KEY, branch int, cents bigint"
	if isEdited {
		accounts += ", tier int"
	}
	script := capturedTable("accounts", accounts, "") +
		capturedTable("orders", "id int PRIMARY KEY, account int, paid boolean, cents bigint", "") +
		capturedTable("items", "id int PRIMARY KEY, order_id int, quantity int", "") +
		capturedTable("branches", "id int PRIMARY KEY, rate int", "")
	for i, q := range shopQueries {
		sink := fmt.Sprint("sink", i)
		script += s.table(sink, "k int PRIMARY KEY, v bigint", "") + "INSERT INTO " + sink + " " + q.text(isEdited) + ";\n"
	}
	return script
}

// recordAnswers records the answers to both texts, because the edited job starts where the first one has stopped.
func (s *shop) recordAnswers() {
	var parts []string
	for _, q := range shopQueries {
		parts = append(parts, "("+fmt.Sprintf(rowsAsText, q.text(false))+")", "("+fmt.Sprintf(rowsAsText, q.text(true))+")")
	}
	all := strings.Split(s.text("SELECT concat_ws('|', "+strings.Join(parts, ", ")+")")(), "|")
	for i := range shopQueries {
		s.answers[i] = append(s.answers[i], all[2*i], all[2*i+1])
	}
}

// transact commits a random transaction. The order of its statements gives states that no reader of the database sees.
func (s *shop) transact() {
	s.nextID++
	a := s.random.IntN(10)
	b := s.random.IntN(10)
	cents := 1 + s.random.IntN(100)
	statements := []string{
		`UPDATE accounts SET cents = cents - %[3]d WHERE id = %[1]d; UPDATE accounts SET cents = cents + %[3]d WHERE id = %[2]d`,
		`INSERT INTO orders VALUES (%[4]d, %[1]d, false, %[3]d); UPDATE accounts SET cents = cents - %[3]d WHERE id = %[1]d;
			INSERT INTO items SELECT 10 * %[4]d + n, %[4]d, n FROM generate_series(1, 1 + %[2]d %% 3) n`,
		`UPDATE orders SET paid = NOT paid WHERE account = %[1]d; UPDATE accounts SET branch = %[2]d %% 3 WHERE id = %[1]d`,
		`DELETE FROM items WHERE order_id IN (SELECT id FROM orders WHERE account = %[1]d AND id > 0);
			UPDATE accounts SET cents = cents + (SELECT coalesce(sum(cents), 0) FROM orders WHERE account = %[1]d) WHERE id = %[1]d;
			DELETE FROM orders WHERE account = %[1]d AND id > 0`,
		`UPDATE branches SET rate = 1 + %[3]d; UPDATE accounts SET tier = 1 + %[2]d WHERE id = %[1]d`,
	}

	// Statements that are sent together form one transaction.
	s.exec(fmt.Sprintf(statements[s.random.IntN(len(statements))], a, b, cents, s.nextID))
	s.recordAnswers()
	time.Sleep(time.Duration(s.random.IntN(20)) * time.Millisecond)
}

func (s *shop) awaitAnswers(job *sqljob.Job, isEdited bool) {
	for i, q := range shopQueries {
		job.Await(s.text(fmt.Sprintf(rowsAsText, q.text(isEdited)))(), s.text(fmt.Sprintf(rowsAsText, fmt.Sprint("TABLE sink", i))))
	}
}

// checkCommits verifies that the commits of each sink are answers of the database, in order, and returns their number.
func (s *shop) checkCommits() (count int) {
	for i, q := range shopQueries {
		remaining := s.answers[i]
		commits := s.text(fmt.Sprintf("SELECT coalesce(string_agg(result, '|' ORDER BY n), 'none') FROM commits WHERE sink = 'sink%d'", i))()
		for commit := range strings.SplitSeq(commits, "|") {
			at := slices.Index(remaining, commit)
			if at < 0 {
				s.t.Errorf("the sink of %s has committed %q, which is not an answer after that of its previous commit", q.first, commit)
				break
			}
			remaining = remaining[at:]
			count++
		}
	}
	return count
}

func TestEachCommitIsAnAnswerOfTheDatabase(t *testing.T) {
	s, dir := newShop(t), t.TempDir()
	for round := range 6 {
		isEdited := round >= 3
		job := sqljob.Serve(t, s.script(isEdited), dir, "-parallelism=2")
		for range *transactions {
			s.transact()
		}
		if round != 1 && round != 3 { // those kills come at any time, also within the upgrade
			s.awaitAnswers(job, isEdited)
		}
		for range s.random.IntN(10) {
			s.transact()
		}
		if round == 2 {
			job.Stop()
		} else {
			job.Kill()
		}
	}
	s.awaitAnswers(sqljob.Serve(t, s.script(true), dir), true)
	t.Logf("%d commits of sinks, for %d transactions", s.checkCommits(), s.nextID)
	sqljob.Equal(t, s.slots(), "millrace_accounts")
}

func (d *database) slots() string {
	return d.text("SELECT slot_name FROM pg_replication_slots WHERE database = current_database() ORDER BY 1")()
}

// newAccounts returns a database with two tables, and a script that adds them up. Each table has the given options.
func newAccounts(t *testing.T) (d *database, script func(options string) string, total func() string) {
	d = newPostgres(t)
	d.exec("CREATE TABLE checking (id int PRIMARY KEY, cents int)", "CREATE TABLE savings (id int PRIMARY KEY, cents int)",
		"CREATE TABLE total (k int PRIMARY KEY, cents bigint)", "INSERT INTO checking VALUES (1, 100)", "INSERT INTO savings VALUES (1, 200)")
	script = func(options string) string {
		const columns = "id int PRIMARY KEY, cents int"
		return capturedTable("checking", columns, options) + capturedTable("savings", columns, options) + d.table("total", "k int PRIMARY KEY, cents bigint", "") +
			"CREATE VIEW sums AS SELECT 0, sum(cents) FROM (SELECT cents FROM checking UNION ALL SELECT cents FROM savings) a;"
	}
	return d, script, d.text("SELECT coalesce(cents, 0) FROM total")
}

const insertSums = "INSERT INTO total SELECT * FROM sums"

func TestTablesKeepTheirOwnSlotsUntilTheyAreMoved(t *testing.T) {
	d, script, total := newAccounts(t)
	dir := t.TempDir()
	cents := 300
	run := func(options string) (log string) {
		job := sqljob.Serve(t, script(options)+insertSums, dir)
		d.exec("UPDATE checking SET cents = cents + 1; UPDATE savings SET cents = cents + 1")
		cents += 2
		job.Await(fmt.Sprint(cents), total)
		job.Stop()
		return job.Output()
	}
	run(", share_slot = false")
	sqljob.Serve(t, script("")+insertSums, dir).Fails("has a replication slot of its own", "add share_slot = true", "add share_slot = false")
	sqljob.Lacks(t, run(", share_slot = false"), "WARN")
	sqljob.Equal(t, d.slots(), "millrace_checking millrace_savings")

	const drop = "SELECT pg_drop_replication_slot('millrace_savings')"
	sqljob.Contains(t, run(", share_slot = true"), drop)
	d.exec(drop)
	sqljob.Lacks(t, run(""), "WARN")
	sqljob.Equal(t, d.slots(), "millrace_checking")

	run(", share_slot = false")
	sqljob.Equal(t, d.slots(), "millrace_checking millrace_savings")
}

func TestTheOthersGetANewSlotIfATableLeavesWithTheSharedOne(t *testing.T) {
	d, script, total := newAccounts(t)
	dir := t.TempDir()
	job := sqljob.Serve(t, script("")+insertSums, dir)
	job.Await("300", total)
	job.Stop()

	leaving := strings.Replace(script(""), "env('DB')", "env('DB'), share_slot = false", 1) + insertSums
	d.exec("UPDATE checking SET cents = 101; UPDATE savings SET cents = 210")
	sqljob.Serve(t, leaving, dir).Await("311", total)
	sqljob.Equal(t, d.slots(), "millrace_checking millrace_savings")
}

func TestAQueryWithoutStateLeavesNothingBehind(t *testing.T) {
	d, script, total := newAccounts(t)
	publications := d.text("SELECT pubname FROM pg_publication")
	query := func() *sqljob.Job {
		job := sqljob.Start(t, script("")+"SELECT * FROM sums", "-format=csv")
		job.AwaitOutput("0,300")
		return job
	}

	// The next query drops the publication of one that was killed.
	query().Kill()
	job := query()
	job.Stop()
	job.Await("", d.slots)
	sqljob.Equal(t, publications(), "")

	// The slot of a stopped job stays where it is.
	dir := t.TempDir()
	job = sqljob.Serve(t, script("")+insertSums, dir)
	job.Await("300", total)
	job.Stop()
	job = query()
	d.exec("UPDATE savings SET cents = 250")
	job.AwaitOutput("0,350")

	// A new connection has a new slot, so the query reads its tables again.
	d.exec("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database() AND temporary", "UPDATE savings SET cents = 260")
	job.AwaitOutput("0,360")
	job.Stop()
	job = sqljob.Serve(t, script("")+insertSums, dir)
	job.Await("360", total)
	sqljob.Lacks(t, job.Output(), "read again")
	sqljob.Equal(t, d.slots()+" "+publications(), "millrace_checking millrace_checking")
}

// The snapshot and the transaction are larger than the source's buffers, the state's memory and a transaction of the sink.
func TestALargeSnapshotOrTransactionIsOneCommit(t *testing.T) {
	d, script, total := newAccounts(t)
	d.exec("INSERT INTO checking SELECT n, 1 FROM generate_series(2, 120001) n", "CREATE TABLE commits (n serial, cents bigint)",
		"CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO commits (cents) VALUES (NEW.cents); RETURN NULL; END $$",
		"CREATE TRIGGER record AFTER INSERT OR UPDATE ON total FOR EACH ROW EXECUTE FUNCTION record()")
	job := sqljob.Serve(t, script("")+insertSums, t.TempDir(), "-state-memory=16MB")
	job.Await("120300", total)
	d.exec("UPDATE checking SET cents = 0 WHERE id BETWEEN 2 AND 30001; UPDATE savings SET cents = cents + 30001")
	job.Await("120301", total)
	sqljob.Equal(t, d.text("SELECT cents FROM commits ORDER BY n")(), "120300 120301")
}
