//go:build linux

package outages

import (
	"bytes"
	"database/sql"
	"flag"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
)

var (
	programs = flag.String("programs", "", "directory with the programs millrace, kafka and postgres; weed must be in PATH")
	duration = flag.Duration("outage", 7*time.Minute, "length of each outage before the jobs are killed")
	strategy = flag.String("restart", "", "restart strategy of the jobs, for shorter outages")
)

const (
	// Each outage receives 60 MB.
	postsPerOutage, eventsPerPost, eventBytes = 120, 500, 1000
	// marginMiB is that of docs/operations/checkpoints.md. The buffers of two Kafka producers are outside the budget.
	budgetMiB, marginMiB, producersMiB = 128, 250, 2 * 64
)

// The jobs form a chain, so each server is the destination of one and the source of the next.
const (
	httpToPostgres = iota
	postgresToKafka
	kafkaToStore
	storeToPostgres
)

type chain struct {
	*testing.T
	db     *sql.DB
	jobs   []*process
	posted int
}

func startChain(t *testing.T, url string) *chain {
	db, err := sql.Open("pgx", url)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec("CREATE TABLE received (id bigint PRIMARY KEY, body text); CREATE TABLE results (id bigint, body text)")
	must(t, err)

	const plain, keyed = "(id bigint, body text) WITH (connector = ", "(id bigint PRIMARY KEY, body text) WITH (connector = "
	const database = "'database', driver = 'pgx', url = env('URL'), table = "
	topic := "'kafka', topic = 'events', brokers = '" + addressOf(kafkaPort) + "'"
	endpoint := fmt.Sprintf("?endpoint=http://localhost:%d&use_path_style=true&region=us-east-1'", weedPort)
	env := []string{
		"URL=" + url, "HOME=" + t.TempDir(), "AWS_ACCESS_KEY_ID=writer", "AWS_SECRET_ACCESS_KEY=secret",
		"AWS_EC2_METADATA_DISABLED=true", "AWS_RESPONSE_CHECKSUM_VALIDATION=when_required",
	}
	c := &chain{T: t, db: db}
	for i, job := range []struct{ name, from, to string }{
		{"HTTP to PostgreSQL", plain + "'http', listen = '" + addressOf(inboxPort) + "'", plain + database + "'received'"},
		{"PostgreSQL to Kafka", keyed + "'postgres-cdc', url = env('URL'), table = 'received'", keyed + topic},
		{"Kafka to S3", plain + topic, plain + "'file', format = 'json', path = 's3://files/events.jsonl" + endpoint},
		{"S3 to PostgreSQL", plain + "'file', follow = true, format = 'json', path = 's3://files/events*" + endpoint, plain + database + "'results'"},
	} {
		args := []string{
			filepath.Join(*programs, "millrace"), "sql", "-state-dir=state", "-checkpoint-every=2s", fmt.Sprintf("-state-memory=%dMB", budgetMiB),
			"-parallelism=2", "-status=" + addressOf(statusPort+i),
		}
		if *strategy != "" {
			args = append(args, "-restart="+*strategy)
		}
		script := fmt.Sprintf("CREATE TABLE origin %s); CREATE TABLE target %s); INSERT INTO target SELECT * FROM origin", job.from, job.to)
		c.jobs = append(c.jobs, startProcess(t, job.name, t.TempDir(), env, append(args, script)))
		eventually(t, func() error { return c.probe(i, "/readyz") })
	}
	return c
}

func (c *chain) probe(job int, route string) error {
	status, body, err := get(statusPort+job, route)
	if status != http.StatusOK {
		return fmt.Errorf("%s: %s: status %d, %q, %v", c.jobs[job].name, route, status, body, err)
	}
	return nil
}

// post sends events without a retry, and runs the health checks.
func (c *chain) post() {
	var body bytes.Buffer
	for range eventsPerPost {
		c.posted++
		fmt.Fprintf(&body, "{\"id\": %d, \"body\": %q}\n", c.posted, strings.Repeat("x", eventBytes))
	}
	response, err := client.Post("http://"+addressOf(inboxPort), "application/x-ndjson", &body)
	must(c.T, err)
	response.Body.Close()
	if response.StatusCode/100 != 2 {
		c.Fatal("a post was refused: ", response.Status)
	}
	must(c.T, c.probe(httpToPostgres, "/readyz"))
	for job := range c.jobs {
		must(c.T, c.probe(job, "/healthz"))
	}
}

func (c *chain) awaitDiagnostic(jobs []int, isPresent bool) {
	for _, job := range jobs {
		eventually(c.T, func() error {
			_, body, err := get(statusPort+job, "/healthz")
			if err != nil || strings.Contains(body, "is unavailable") != isPresent {
				return fmt.Errorf("%s: an outage should be reported: %v; got %q, %v", c.jobs[job].name, isPresent, body, err)
			}
			return nil
		})
	}
}

func (c *chain) awaitEachResultOnce() {
	eventually(c.T, func() error {
		var rows, distinct int
		err := c.db.QueryRow("SELECT count(*), count(DISTINCT id) FROM results").Scan(&rows, &distinct)
		if err != nil || rows != c.posted || distinct != c.posted {
			return fmt.Errorf("%d results with %d IDs, want %d; %v", rows, distinct, c.posted, err)
		}
		return nil
	})
}

func TestJobsOutlastOutages(t *testing.T) {
	if *programs == "" {
		t.Skip("enable with: .ci/soak outages")
	}
	postgres, url := startPostgres(t)
	outages := []struct {
		name string
		server
		jobs []int
	}{
		{"PostgreSQL", postgres, []int{httpToPostgres, postgresToKafka}},
		{"Kafka", startKafka(t), []int{postgresToKafka, kafkaToStore}},
		{"S3", startObjectStore(t), []int{kafkaToStore, storeToPostgres}},
	}
	c := startChain(t, url)
	c.post()
	c.awaitEachResultOnce()

	for _, o := range outages {
		o.stop()
		for range postsPerOutage {
			c.post()
			time.Sleep(*duration / postsPerOutage)
		}
		c.awaitDiagnostic(o.jobs, true)
		t.Logf("%s: the jobs are up, and report the outage", o.name)

		for _, job := range o.jobs {
			c.jobs[job].kill()
			c.jobs[job].start()
		}
		c.awaitDiagnostic(o.jobs, true)
		c.post()

		o.start()
		c.awaitEachResultOnce()
		c.awaitDiagnostic(o.jobs, false)
		t.Logf("%s: each of %d events has arrived once", o.name, c.posted)
	}

	for i, job := range c.jobs {
		maxResidentMiB := int64(budgetMiB + marginMiB)
		if i == postgresToKafka {
			maxResidentMiB += producersMiB
		}
		job.kill()
		t.Logf("%s: at most %d MiB", job.name, job.peakKiB>>10)
		if job.peakKiB>>10 > maxResidentMiB {
			t.Errorf("%s has exceeded %d MiB", job.name, maxResidentMiB)
		}
	}
}
