package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file lists the applications in a cluster, and opens an application for administrative operations that run
// without its pipeline.

// An ApplicationSummary describes an application in a cluster.
type ApplicationSummary struct {
	App                string
	KeyGroups, Workers int
	// Drained reports that the input was ended permanently.
	Drained bool
	// Err is the reason why the application cannot be described or cannot run, or nil.
	Err error
}

// Applications returns the applications whose topics r has permission to describe, ordered by name. It ignores r.App.
func (r Runner) Applications(ctx context.Context) ([]ApplicationSummary, error) {
	r.App = "APP" // the placeholder in messages about permissions
	a, err := connect(ctx, r)
	if err != nil {
		return nil, err
	}
	defer a.close()
	limited, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	topics, err := a.admin.ListTopics(limited)
	if err != nil {
		return nil, r.addRemedyToError(err)
	}
	var list []ApplicationSummary
	for _, topic := range topics.Names() {
		r.App, r.KeyGroups = strings.TrimSuffix(topic, "-plans"), 0
		if topic != r.plansTopic() || !topics.Has(r.blocksTopic()) && !topics.Has(r.stateTopic()) {
			continue
		}
		s := ApplicationSummary{App: r.App, KeyGroups: len(topics[r.stateTopic()].Partitions)}
		s.Err = r.summarizeApplication(ctx, &s)
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b ApplicationSummary) int { return strings.Compare(a.App, b.App) })
	return list, ctx.Err()
}

func (r Runner) summarizeApplication(ctx context.Context, s *ApplicationSummary) error {
	a, err := openExistingApplication(ctx, r)
	if err != nil {
		return err
	}
	defer a.close()
	group, err := a.describeGroup(ctx)
	if err != nil {
		return err
	}
	s.Workers = len(group.Members)
	all, err := a.readPipelineVersions(ctx)
	s.Drained = isDrained(all)
	return a.addRemedyToError(err)
}

func isDrained(all []*versions.Version) bool { return len(all) > 0 && all[len(all)-1].Drained }

// connect connects to the Kafka cluster. It does not inspect the application's topics.
//
// Functions that return an application are not methods of Runner. Go compiles the generic code of all types that a
// method mentions, here Pebble's, into every package that uses a Runner.
func connect(ctx context.Context, r Runner) (a *application, err error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	a = &application{Runner: r.withDefaults()}
	if a.client, err = r.newClient(); err != nil {
		return nil, err
	}
	a.admin = kadm.NewClient(a.client)
	if _, err := a.checkCluster(ctx); err != nil {
		a.close()
		return nil, r.addRemedyToError(err)
	}
	return a, nil
}

// openExistingApplication opens the application with an empty pipeline. It creates nothing.
func openExistingApplication(ctx context.Context, r Runner) (*application, error) {
	a, err := inspectApplication(ctx, r.withDefaults(), new(model.Pipeline), false)
	if err == nil && a.id == "" {
		a.close()
		return nil, fmt.Errorf("the cluster lacks at least one of the topics %s, %s and %s; check -app and -brokers", r.blocksTopic(), r.stateTopic(), r.plansTopic())
	}
	return a, err
}

// wasReplaced reports whether another application has started under the same name since a was opened. Topics that were
// recreated without a reset do not count, because their pipeline versions still name the old topics.
func (a *application) wasReplaced(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	r := a.Runner
	r.KeyGroups = 0 // a reset may change the number
	current, err := openExistingApplication(ctx, r)
	if err != nil {
		return false
	}
	defer current.close()
	if current.id == a.id {
		return false
	}
	all, err := current.readPipelineVersions(ctx)
	return err == nil && (all == nil || all[len(all)-1].Topics == current.id)
}

// describeGroup describes the application's consumer group. A group that does not exist has no members.
func (a *application) describeGroup(ctx context.Context) (group kadm.DescribedGroup, err error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	err = kafkautil.Retry(ctx, func() error {
		described, err := a.admin.DescribeGroups(ctx, a.App)
		group = described[a.App]
		return errors.Join(err, group.Err)
	})
	if errors.Is(err, kerr.GroupIDNotFound) {
		return kadm.DescribedGroup{}, nil
	}
	return group, a.addRemedyToError(err)
}

// checkNoWorkersRunning returns an error if the application has workers.
func (a *application) checkNoWorkersRunning(ctx context.Context) error {
	group, err := a.describeGroup(ctx)
	if err != nil || len(group.Members) == 0 {
		return err
	}
	var hosts []string
	for _, m := range group.Members {
		hosts = append(hosts, memberHost(m))
	}
	return fmt.Errorf("%s has %s, on %s; stop all workers first (a killed worker is listed as running until its session timeout has passed)",
		a.App, plural.Format(len(group.Members), "running worker"), strings.Join(slices.Compact(slices.Sorted(slices.Values(hosts))), ", "))
}

func memberHost(m kadm.DescribedGroupMember) string { return strings.TrimPrefix(m.ClientHost, "/") }

// An Operation is a planned change to a stopped application. Nothing changes until Apply is called.
type Operation struct {
	// Effects describes what Apply will do, one line each. It is empty if there is nothing to do.
	Effects []string
	apply   func(context.Context) error
}

// Apply makes the change. It fails if workers have started since the operation was planned.
func (o *Operation) Apply(ctx context.Context) error {
	if len(o.Effects) == 0 {
		return nil
	}
	return o.apply(ctx)
}

func (o *Operation) addEffect(format string, args ...any) {
	o.Effects = append(o.Effects, fmt.Sprintf(format, args...))
}
