package kafkasecurity

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/certs"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
)

const runnerUser, connectorUser = "runner", "connector"

// A permission is an ACL. A name that ends with a hyphen is a prefix.
type permission struct {
	user, operation string
	kind            kmsg.ACLResourceType
	name            string
}

const topic, group, transactionalID = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId

// These are the permissions in docs/connectors/kafka.md and docs/runners/kafka-runner.md.
var (
	sourcePermissions      = []permission{{connectorUser, "READ", topic, "input"}, {connectorUser, "READ", group, "lag"}}
	atLeastOncePermissions = slices.Concat(sourcePermissions, []permission{{connectorUser, "WRITE", topic, "output"}})
	exactlyOncePermissions = slices.Concat(atLeastOncePermissions, []permission{{connectorUser, "WRITE", transactionalID, "sink-"}})
	workerPermissions      = slices.Concat(sourcePermissions, []permission{
		{runnerUser, "CREATE", topic, "app-"},
		{runnerUser, "READ", topic, "app-"},
		{runnerUser, "WRITE", topic, "app-"},
		{runnerUser, "DELETE", topic, "app-"},
		{runnerUser, "DESCRIBE_CONFIGS", topic, "app-"},
		{runnerUser, "WRITE", transactionalID, "app-"},
		{runnerUser, "READ", group, "app"},
		{runnerUser, "WRITE", topic, "output"},
		{connectorUser, "DESCRIBE", topic, "output"},
	})
)

var setups = []struct {
	name        string
	permissions []permission
	start       func(*fixture) runners.Job
}{
	{"at-least-once", atLeastOncePermissions, func(f *fixture) runners.Job { return f.start(f.directRunner().Start, f.pipeline(true)) }},
	{"exactly-once", exactlyOncePermissions, func(f *fixture) runners.Job { return f.start(f.directRunner().Start, f.pipeline(false)) }},
	{"runner", workerPermissions, func(f *fixture) runners.Job { return f.start(f.kafkaRunner().Start, f.pipeline(false)) }},
}

func TestSecureBroker(t *testing.T) {
	if secureAddress == "" {
		t.Skip("needs a secure broker; run .ci/soak security")
	}
	run := func(name string, granted []permission, test func(*fixture)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newFixture(t, granted))
		})
	}
	for _, s := range setups {
		run(s.name+"/documented permissions", s.permissions, func(f *fixture) {
			for range 2 { // the second job restores the state of the first
				f.produce()
				job := s.start(f)
				f.check(f.awaitOutput(job))
				f.awaitGroupOffset()
				f.stop(job)
			}
		})
		for i, p := range s.permissions {
			name, others := fmt.Sprintf("%s/%s without %s on %v %s", s.name, p.user, p.operation, p.kind, p.name), slices.Delete(slices.Clone(s.permissions), i, i+1)
			test := func(f *fixture) {
				pattern := `needs ` + p.operation + `( and DESCRIBE)? on the [a-zA-Z ]+ ` + regexp.QuoteMeta(f.name(p.name))
				if p.name == "lag" { // the offsets are only for monitoring
					f.expectWarning(s.start, pattern)
				} else {
					f.expectFailure(s.start, pattern)
				}
			}
			run(name, others, test)
			// Removing a resource's only permission also removes the implied DESCRIBE. Test again with DESCRIBE granted, so
			// that a later request fails instead.
			if p.operation != "DESCRIBE" && !slices.ContainsFunc(others, func(o permission) bool { return o.user == p.user && o.kind == p.kind && o.name == p.name }) {
				run(name+" but with DESCRIBE", append(slices.Clone(others), permission{p.user, "DESCRIBE", p.kind, p.name}), test)
			}
		}
		if s.name == "at-least-once" {
			continue
		}
		run(s.name+"/wrong password", s.permissions, func(f *fixture) {
			for _, user := range []string{runnerUser, connectorUser} {
				f.write(user, []byte("SCRAM-SHA-512\n"+f.name(user)+"\nwrong\n"))
			}
			f.expectFailure(s.start, "credentials were rejected")
		})
		run(s.name+"/expired certificate", s.permissions, func(f *fixture) {
			f.issueCertificate(time.Now().Add(-time.Minute))
			f.expectFailure(s.start, "client certificate")
		})
		run(s.name+"/untrusted certificate", s.permissions, func(f *fixture) {
			other, err := certs.NewCA()
			f.check(err)
			f.write("cert.pem", other)
			f.expectFailure(s.start, "client certificate")
		})
	}
	run("exactly-once/certificate rotation", exactlyOncePermissions, func(f *fixture) {
		// The sink connects for each transaction, and the source for each offset commit.
		f.testRotation(setups[1].start, func() {})
	})
	run("runner/certificate rotation", workerPermissions, func(f *fixture) {
		var d trackingDialer
		f.testRotation(func(f *fixture) runners.Job {
			r := f.kafkaRunner()
			d.Config, r.Dial = r.TLS, d.dial
			return f.start(r.Start, f.pipeline(false))
		}, d.closeAll)
	})
	run("runner/commands", workerPermissions, testCommands)
}

func (f *fixture) expectFailure(start func(*fixture) runners.Job, pattern string) {
	f.Helper()
	began := time.Now()
	err := f.awaitFailure(start(f), timeout)
	f.Logf("after %v: %v", time.Since(began).Round(time.Millisecond), err)
	if !regexp.MustCompile(pattern).MatchString(err.Error()) {
		f.Errorf("the error does not match %q", pattern)
	}
}

func (f *fixture) expectWarning(start func(*fixture) runners.Job, pattern string) {
	job := start(f)
	f.check(f.awaitOutput(job))
	f.eventually("a warning that matches "+pattern, func() bool {
		log, err := os.ReadFile(f.file("log"))
		return err == nil && regexp.MustCompile(pattern).Match(log)
	})
	f.stop(job)
}

// testRotation checks that a job still connects after the certificate with which it started has expired.
func (f *fixture) testRotation(start func(*fixture) runners.Job, disconnect func()) {
	expires := time.Now().Add(15 * time.Second)
	f.issueCertificate(expires)
	job := start(f)
	f.check(f.awaitOutput(job))
	f.issueCertificate(expires.Add(time.Hour))
	time.Sleep(time.Until(expires) + time.Second) // the broker's clock cannot be injected
	disconnect()
	f.produce()
	f.check(f.awaitOutput(job))
	f.awaitGroupOffset()
	f.stop(job)
}

// A trackingDialer can close its connections, as a restarting broker does.
type trackingDialer struct {
	tls.Dialer
	conns sync.Map
}

func (d *trackingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := d.DialContext(ctx, network, address)
	if err == nil {
		d.conns.Store(c, nil)
	}
	return c, err
}

func (d *trackingDialer) closeAll() {
	for c := range d.conns.Range {
		c.(net.Conn).Close()
	}
}

// testCommands runs the operations described in docs/operations/kafka-operations.md with a worker's permissions.
func testCommands(f *fixture) {
	ctx, r := f.Context(), f.kafkaRunner()
	apply := func(o *kafka.Operation, err error) {
		f.Helper()
		f.check(err)
		f.check(o.Apply(ctx))
	}
	first, second := f.start(r.Start, f.pipeline(false)), f.start(r.Start, f.pipeline(false))
	f.check(f.awaitOutput(first))
	f.eventually("a report on both workers", func() bool {
		report, err := r.ReportApplication(ctx)
		f.check(err)
		return len(report.Workers) == 2 && len(report.Missing) == 0
	})
	if list, err := r.Applications(ctx); err != nil || !slices.Equal(list, []kafka.ApplicationSummary{{App: r.App, KeyGroups: 2, Workers: 2}}) {
		f.Fatalf("the applications are %+v, %v", list, err)
	}
	saver := r
	saver.SaveTo = f.file("savepoint")
	f.check(r.SaveWhileRunning(ctx, saver.SaveTo, func(ctx context.Context) error {
		_, err := saver.Run(ctx, f.pipeline(false))
		return err
	}))
	f.produce()
	f.check(f.awaitOutput(second))
	f.stop(first)
	f.stop(second)

	if _, err := r.PlanRewind(ctx, time.Unix(0, 0)); err == nil || !strings.Contains(err.Error(), "needs DESCRIBE on the topic "+f.name("input")) {
		f.Errorf("rewinding without permission on the input: %v", err)
	}
	f.grant([]permission{{runnerUser, "DESCRIBE", topic, "input"}})
	f.produce()
	var end kadm.Offsets
	end.AddOffset(f.name("input"), 0, int64(f.produced), -1)
	deleted, err := f.admin.DeleteRecords(ctx, end)
	f.check(err)
	f.check(deleted.Error())
	var skip *kafka.Operation
	f.eventually("the new ACL", func() bool { skip, err = r.PlanSkipGap(ctx); return err == nil })
	if len(skip.Effects) == 0 {
		f.Error("the gap was not found")
	}
	apply(skip, nil)
	apply(r.PlanRewind(ctx, time.Unix(0, 0)))
	apply(r.PlanReset(ctx))
	if list, err := r.Applications(ctx); err != nil || len(list) > 0 {
		f.Errorf("after the reset, the applications are %+v, %v", list, err)
	}
}
