package kafkasecurity

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testutil/certs"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// timeout bounds each wait. It is below the runner's startup timeout, so an error that is retried fails the test.
const timeout = 30 * time.Second

var (
	adminAddress  = os.Getenv("MILLRACE_KAFKA")
	secureAddress = os.Getenv("MILLRACE_KAFKA_SECURE")
	authorityFile = os.Getenv("MILLRACE_KAFKA_CA")
)

// A fixture has its own topics, certificate and users. The runner and the connectors authenticate as different users,
// so that neither can rely on the other's permissions.
type fixture struct {
	*testing.T
	id, dir  string
	client   *kgo.Client // a super user; it consumes the output
	admin    *kadm.Client
	logger   *slog.Logger // writes warnings to the test's output and to the file "log"
	produced int
	output   []int
}

func newFixture(t *testing.T, granted []permission) *fixture {
	f := &fixture{T: t, id: strings.ToLower(rand.Text()[:8]), dir: t.TempDir()}
	log, err := os.Create(f.file("log"))
	f.check(err)
	t.Cleanup(func() { log.Close() })
	f.logger = slog.New(slog.NewTextHandler(io.MultiWriter(log, t.Output()), &slog.HandlerOptions{Level: slog.LevelWarn}))
	f.client, err = kgo.NewClient(kgo.SeedBrokers(adminAddress), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	f.check(err)
	t.Cleanup(f.client.Close)
	f.admin = kadm.NewClient(f.client)
	for _, user := range []string{runnerUser, connectorUser} {
		password := rand.Text()
		altered, err := f.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: f.name(user), Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
		f.check(err)
		f.check(altered.Error())
		f.write(user, fmt.Appendf(nil, "SCRAM-SHA-512\n%s\n%s\n", f.name(user), password))
	}
	f.grant(granted)
	// The broker applies metadata in order, so the users and ACLs are in effect once these topics accept records.
	created, err := f.admin.CreateTopics(t.Context(), 1, 1, nil, f.name("input"), f.name("output"))
	f.check(err)
	f.check(created.Error())
	f.produce()
	f.client.AddConsumeTopics(f.name("output"))
	f.issueCertificate(time.Now().Add(time.Hour))
	return f
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) name(of string) string { return f.id + "." + of }
func (f *fixture) file(of string) string { return filepath.Join(f.dir, of) }

func (f *fixture) write(name string, text []byte) {
	f.check(os.WriteFile(f.file(name), text, 0o600))
}

func (f *fixture) issueCertificate(expires time.Time) {
	authority, err := os.ReadFile(authorityFile)
	f.check(err)
	cert, err := certs.Issue(authority, f.id, expires)
	f.check(err)
	f.write("cert.pem", cert)
}

func (f *fixture) grant(permissions []permission) {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, p := range permissions {
		c := kmsg.CreateACLsRequestCreation{
			ResourceType: p.kind, ResourceName: f.name(p.name), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + f.name(p.user), Host: "*", PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		f.check(c.Operation.UnmarshalText([]byte(p.operation)))
		if strings.HasSuffix(p.name, "-") {
			c.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		}
		req.Creations = append(req.Creations, c)
	}
	resp, err := req.RequestWith(f.Context(), f.client)
	f.check(err)
	for _, r := range resp.Results {
		if r.ErrorCode != 0 {
			f.Fatalf("creating an ACL: error code %d", r.ErrorCode)
		}
	}
}

// produce writes the next ten numbers to the input.
func (f *fixture) produce() {
	ctx, cancel := context.WithTimeout(f.Context(), timeout)
	defer cancel()
	var records []*kgo.Record
	for range 10 {
		records = append(records, &kgo.Record{Topic: f.name("input"), Value: []byte(strconv.Itoa(f.produced))})
		f.produced++
	}
	f.check(f.client.ProduceSync(ctx, records...).FirstErr())
}

// awaitOutput waits until the output contains each input record exactly once. It returns the job's error if the job
// fails first.
func (f *fixture) awaitOutput(job runners.Job) error {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), timeout)
	defer cancel()
	go func() {
		select {
		case <-job.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	for len(f.output) < f.produced {
		if ctx.Err() != nil {
			return f.awaitFailure(job, 0)
		}
		for r := range f.client.PollFetches(ctx).RecordsAll() {
			n, err := strconv.Atoi(string(r.Value))
			f.check(err)
			f.output = append(f.output, n)
		}
	}
	slices.Sort(f.output)
	for i, n := range f.output {
		if n != i || n >= f.produced {
			f.Fatalf("the output is %v, want the numbers below %d", f.output, f.produced)
		}
	}
	return nil
}

func (f *fixture) awaitFailure(job runners.Job, limit time.Duration) error {
	f.Helper()
	select {
	case <-job.Done():
	case <-time.After(max(limit, time.Millisecond)):
		f.Fatalf("timed out; the job is still running: %+v", job.Report().Restart)
	}
	_, err := job.Wait()
	if err == nil {
		f.Fatal("the job has ended without an error")
	}
	return err
}

func (f *fixture) stop(job runners.Job) {
	f.Helper()
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		f.Fatalf("stopping the job: %v", err)
	}
}

// flags returns a user's connection flags.
func (f *fixture) flags(prefix, user string) []string {
	return []string{prefix + "brokers", secureAddress, prefix + "tls-ca", authorityFile, prefix + "tls-cert", f.file("cert.pem"), prefix + "sasl-file", f.file(user)}
}

// pipeline copies the input to the output, through a shuffle.
func (f *fixture) pipeline(atLeastOnce bool) *model.Pipeline {
	var cluster kafkaio.Cluster
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	cluster.AddFlags(fs, "io")
	f.check(fs.Parse(f.flags("-io-", connectorUser)))
	p := new(model.Pipeline)
	in := transforms.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{f.name("input")}, Start: kafkaio.Earliest(), Group: f.name("lag")}))
	values := transforms.Reshuffle(transforms.Map(in, func(r kafkaio.Record) string { return string(r.Value) }))
	out := transforms.Map(values, func(v string) kafkaio.Record { return kafkaio.Record{Value: []byte(v)} })
	kafkaio.Write(out, kafkaio.WriteOptions{Cluster: cluster, Topic: f.name("output"), Transactions: f.name("sink"), AtLeastOnce: atLeastOnce})
	return p
}

func (f *fixture) directRunner() direct.Runner {
	return direct.Runner{Parallelism: 1, Logger: f.logger, Checkpoints: direct.Checkpoints{Dir: f.file("state"), Every: 200 * time.Millisecond}}
}

func (f *fixture) kafkaRunner() kafka.Runner {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	parsed := millrace.AddKafkaConnectionFlags(fs)
	f.check(fs.Parse(f.flags("-", runnerUser)))
	r := parsed()
	r.App, r.KeyGroups, r.TransactionEvery, r.CommitEvery, r.Logger = f.name("app"), 2, 100*time.Millisecond, 200*time.Millisecond, f.logger
	return r
}

// start starts a job that ends with the test.
func (f *fixture) start(start func(context.Context, *model.Pipeline) runners.Job, p *model.Pipeline) runners.Job {
	job := start(f.Context(), p)
	f.Cleanup(func() { <-job.Done() })
	return job
}

// eventually polls until done returns true.
func (f *fixture) eventually(what string, done func() bool) {
	f.Helper()
	for began := time.Now(); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > timeout {
			f.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (f *fixture) awaitGroupOffset() {
	f.Helper()
	f.eventually("the offset of the source's group", func() bool {
		offsets, _ := f.admin.FetchOffsets(f.Context(), f.name("lag"))
		o, _ := offsets.Lookup(f.name("input"), 0)
		return o.At == int64(f.produced)
	})
}
