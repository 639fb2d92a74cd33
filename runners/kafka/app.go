package kafka

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/blocks"
	"github.com/millrace/millrace/internal/brokers"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file finds an app in its cluster: its topics, and the versions of the pipeline that it has had.

// An app is what a member knows before it joins. It does not change.
type app struct {
	Runner
	client *kgo.Client
	admin  *kadm.Client
	blocks *blocks.Job
	// id tells the app from an earlier one of the same name. It is "" if the app has no topics.
	id string
	// inStep are the sinks that write to topics of this cluster.
	inStep map[brokers.Sink]bool
}

func (r Runner) blocksTopic() string { return r.App + "-blocks" }
func (r Runner) stateTopic() string  { return r.App + "-state" }
func (r Runner) plansTopic() string  { return r.App + "-plans" }

func (r Runner) connect(opts ...kgo.Opt) (*kgo.Client, error) {
	own := []kgo.Opt{
		kgo.SeedBrokers(r.Brokers...), kgo.ClientID("millrace"), kgo.SASL(r.SASL...), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(100 * time.Millisecond), // a topic may be new, and a leader may have died
	}
	if r.Dial != nil {
		own = append(own, kgo.Dialer(r.Dial))
	} else if r.TLS != nil {
		own = append(own, kgo.DialTLSConfig(r.TLS))
	}
	return kgo.NewClient(append(own, opts...)...)
}

// find looks at the cluster, and plans p for it. With create, it makes the topics of a new app.
func (r Runner) find(ctx context.Context, p *model.Pipeline, create bool) (_ *app, err error) {
	if err := cmp.Or(r.Check(), p.Err()); err != nil {
		return nil, err
	}
	a := &app{Runner: r, inStep: map[brokers.Sink]bool{}}
	if a.client, err = r.connect(); err != nil {
		return nil, err
	}
	a.admin = kadm.NewClient(a.client)
	defer func() {
		if err != nil {
			a.admin.Close()
		}
	}()
	cluster, err := a.greet(ctx)
	if err != nil {
		return nil, r.explain(err)
	}
	if err := a.plan(ctx, p, cluster); err != nil { // before any topic is made
		return nil, err
	}
	if err := a.openTopics(ctx, create); err != nil {
		return nil, r.explain(err)
	}
	if a.blocks.Groups != a.KeyGroups {
		a.blocks, err = keygroup.NewJob(p, a.KeyGroups, a.writesInStep)
	}
	return a, err
}

// greet returns the ID of the cluster, if it answers and is new enough.
func (a *app) greet(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, brokers.AnswerLimit)
	defer cancel()
	if err := a.client.Ping(ctx); err != nil {
		return "", err
	}
	known, err := a.admin.ApiVersions(ctx)
	if err != nil {
		return "", err
	}
	for _, b := range known {
		if _, ok := b.KeyMaxVersion(kmsg.ListTransactions.Int16()); b.Err == nil && !ok {
			return "", fmt.Errorf("broker %d cannot list transactions, so it is older than Kafka 3.0; the runner needs that or a later one", b.NodeID)
		}
	}
	m, err := a.admin.BrokerMetadata(ctx)
	return m.Cluster, err
}

func topicSink(n *model.Node) (s brokers.Sink, ok bool) {
	if spec, writes := n.Spec.(interface{ Writes() any }); writes {
		s, ok = spec.Writes().(brokers.Sink)
	}
	return s, ok
}

func (a *app) writesInStep(n *model.Node) bool {
	s, ok := topicSink(n)
	return ok && a.inStep[s]
}

func (a *app) plan(ctx context.Context, p *model.Pipeline, cluster string) (err error) {
	for _, n := range p.Nodes() {
		if s, ok := topicSink(n); ok {
			id, err := s.ClusterID(ctx)
			if err != nil {
				return fmt.Errorf("%v: %s: %w", n.Site, n.Name, err)
			}
			a.inStep[s] = id == cluster && id != ""
		}
	}
	a.blocks, err = keygroup.NewJob(p, cmp.Or(a.KeyGroups, defaultKeyGroups), a.writesInStep)
	return err
}

// settings are what the topics must have. Only members may delete records.
var settings = map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", mostBytesSetting: "1048588"}

const mostBytesSetting, leastMostBytes = "max.message.bytes", 1_000_012

// openTopics checks the topics, and learns the number of key groups.
func (a *app) openTopics(ctx context.Context, create bool) error {
	ctx, cancel := context.WithTimeout(ctx, brokers.AnswerLimit)
	defer cancel()
	names := []string{a.blocksTopic(), a.stateTopic(), a.plansTopic()} // in the order in which they are made
	var found kadm.TopicDetails
	err := brokers.Retried(ctx, func() (err error) {
		if found, err = a.listTopics(ctx, names); err != nil {
			return err
		}
		a.KeyGroups = cmp.Or(a.KeyGroups, len(found[names[0]].Partitions), defaultKeyGroups)
		if !create || found.Error() == nil {
			return nil
		}
		for _, name := range names {
			if found[name].Err != nil {
				if err := a.create(ctx, name, found[a.plansTopic()].Err == nil); err != nil {
					return err
				}
			}
		}
		if found, err = a.listTopics(ctx, names); err == nil && found.Error() != nil {
			return fmt.Errorf("the new topics are not there yet: %w", kerr.LeaderNotAvailable)
		}
		return err
	})
	if err != nil || found.Error() != nil {
		return err
	}
	for _, name := range names[:2] {
		if n := len(found[name].Partitions); n != a.KeyGroups || n > mostKeyGroups {
			return fmt.Errorf("topic %s has %d partitions, and the program has %d key groups; their number stays for the life of an app, and is at most %d: set -key-groups to that of the first start, or choose another -app", name, n, a.KeyGroups, mostKeyGroups)
		}
	}
	first, second := found[names[0]].ID, found[names[1]].ID
	a.id = fmt.Sprintf("%x%x", first[:4], second[:4])
	return brokers.Retried(ctx, func() error { return a.checkSettings(ctx, names) })
}

// listTopics returns topics whose only error may be that they are not there.
func (a *app) listTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	names = slices.Clone(names)              // the client sorts them
	a.client.PurgeTopicsFromClient(names...) // or it would answer from memory
	found, err := a.admin.ListTopics(ctx, names...)
	for _, name := range names {
		if e := found[name].Err; e != nil && !errors.Is(e, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("topic %s: %w", name, e)
		}
	}
	return found, err
}

// create makes a topic. Late says that the app has its last topic already.
func (a *app) create(ctx context.Context, name string, late bool) error {
	if late {
		switch ends, err := a.admin.ListEndOffsets(ctx, a.plansTopic()); {
		case err != nil:
			return err
		case ends[a.plansTopic()][0].Offset > 0:
			return fmt.Errorf("topic %s is gone, and the app's state with it; to begin anew, %s", name, a.anew())
		}
	}
	partitions, config := a.KeyGroups, map[string]*string{}
	if name == a.plansTopic() {
		partitions = 1
	}
	for key, value := range settings {
		config[key] = &value
	}
	const defaultReplication = -1
	if _, err := a.admin.CreateTopic(ctx, int32(partitions), defaultReplication, config, name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("creating topic %s: %w", name, err)
	}
	return nil
}

func (r Runner) anew() string {
	return fmt.Sprintf("choose another -app, or stop all members and delete the topics %s, %s and %s", r.blocksTopic(), r.stateTopic(), r.plansTopic())
}

func (a *app) checkSettings(ctx context.Context, names []string) error {
	configs, err := a.admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}
	for _, topic := range configs {
		if errors.Is(topic.Err, kerr.UnknownTopicOrPartition) { // not all brokers know it yet
			topic.Err = kerr.LeaderNotAvailable
		}
		if topic.Err != nil {
			return fmt.Errorf("the settings of topic %s: %w", topic.Name, topic.Err)
		}
		for _, c := range topic.Configs {
			want, has := settings[c.Key], c.MaybeValue()
			if n, _ := strconv.Atoi(has); want == "" || has == want || c.Key == mostBytesSetting && n >= leastMostBytes {
				continue
			}
			return fmt.Errorf("topic %s has %s=%s, by which the cluster would delete or refuse state; set it to %s, or choose another -app if the topic is somebody else's", topic.Name, c.Key, has, want)
		}
	}
	return nil
}

// compare returns the versions that the app has had, with this one at the end, and what becomes of the state.
func (a *app) compare(ctx context.Context) (all []*versions.Version, diff *runners.PlanDiff, err error) {
	var last *versions.Version
	var logs map[int32]int64
	if a.id != "" { // before the plans, which a first member writes before any log
		if logs, err = a.ends(ctx, a.stateTopic(), []int32{0}); err != nil {
			return nil, nil, err
		}
	}
	if all, err = a.readPlans(ctx); err != nil {
		return nil, nil, err
	} else if all != nil {
		last = all[len(all)-1]
	}
	if last == nil && logs[0] > 0 {
		return nil, nil, keygroup.Permanent(fmt.Errorf("topic %s has records, and %s does not say of which pipeline; to begin anew, %s", a.stateTopic(), a.plansTopic(), a.anew()))
	}
	if last != nil && last.Topics != a.id {
		return nil, nil, keygroup.Permanent(fmt.Errorf("topic %s or %s was deleted and made again, so the app's state is gone; to begin anew, %s", a.blocksTopic(), a.stateTopic(), a.anew()))
	}
	diff = &runners.PlanDiff{App: a.App, Checkpoint: uint64(len(all))}
	var next *versions.Version
	if err := engine.Guarded(func() (err error) {
		next, diff.Changes, err = versions.Next(a.blocks, last, a.AllowChangedIO)
		return err
	}); err != nil {
		return nil, nil, keygroup.Permanent(err)
	}
	next.Topics = a.id
	return append(all, next), diff, nil
}

// admit is compare for a version that is to run.
func (a *app) admit(ctx context.Context) ([]*versions.Version, *runners.PlanDiff, error) {
	all, diff, err := a.compare(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := diff.Err(a.AllowDropped); err != nil {
		return nil, nil, keygroup.Permanent(fmt.Errorf("%w\nif this is another program than the one that has run as %s, give it another -app", err, a.App))
	}
	return all, diff, nil
}

func (a *app) readPlans(ctx context.Context) (all []*versions.Version, err error) {
	if a.id == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokers.AnswerLimit)
	defer cancel()
	err = a.readToEnd(ctx, a.plansTopic(), []int32{0}, func(r *kgo.Record) error {
		v, err := versions.Decode(r.Value)
		if err != nil {
			return keygroup.Permanent(fmt.Errorf("topic %s has a record that cannot be read: %w", a.plansTopic(), err))
		}
		all = append(all, v)
		return nil
	}, func(int32) {})
	return all, err
}

// adopt makes this version the app's, and returns the plan of its key groups. The member has some, so all members of other
// versions have left.
func (a *app) adopt(ctx context.Context) (*keygroup.Plan, error) {
	all, diff, err := a.admit(ctx)
	if err != nil {
		return nil, err
	}
	earlier, own := all[:len(all)-1], all[len(all)-1]
	if len(earlier) == 0 || !bytes.Equal(earlier[len(earlier)-1].Encode(), own.Encode()) {
		ctx, cancel := context.WithTimeout(ctx, brokers.AnswerLimit)
		defer cancel()
		if err := a.client.ProduceSync(ctx, &kgo.Record{Topic: a.plansTopic(), Value: own.Encode()}).FirstErr(); err != nil {
			return nil, fmt.Errorf("writing to topic %s: %w", a.plansTopic(), err)
		}
		for _, c := range diff.Changes {
			if c.Verdict != runners.Kept {
				a.Logger.Info("the pipeline has changed", "change", c.String())
			}
		}
	}
	return &keygroup.Plan{Job: a.blocks, Fingerprint: own.Fingerprint, Earlier: earlier, CommitEvery: a.CommitEvery, AllowLost: a.AllowDropped, Log: a.Logger}, nil
}

// readToEnd reads the committed records of some partitions, up to what is their end now. So it waits for the transactions that
// are open there (rule 3). It calls done for each partition that is read.
func (a *app) readToEnd(ctx context.Context, topic string, partitions []int32, take func(*kgo.Record) error, done func(int32)) error {
	ends, err := a.ends(ctx, topic, partitions)
	if err != nil {
		return err
	}
	from := map[int32]kgo.Offset{}
	for _, p := range partitions {
		if ends[p] == 0 {
			done(p)
		} else {
			from[p] = kgo.NewOffset().AtStart()
		}
	}
	if len(from) == 0 {
		return nil
	}
	cl, err := a.connect(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond), kgo.FetchMaxPartitionBytes(8<<20),
		kgo.KeepControlRecords(), // the last offset may be that of one
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: maps.Clone(from)}))
	if err != nil {
		return err
	}
	defer cl.Close()
	for len(from) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("reading topic %s: %w", topic, err)
		}
		for r := range fetches.RecordsAll() {
			if _, reads := from[r.Partition]; !reads {
				continue
			}
			if r.Offset < ends[r.Partition] && !r.Attrs.IsControl() {
				if err := take(r); err != nil {
					return err
				}
			}
			if r.Offset+1 >= ends[r.Partition] {
				delete(from, r.Partition)
				cl.PauseFetchPartitions(map[string][]int32{topic: {r.Partition}})
				done(r.Partition)
			}
		}
	}
	return nil
}

// ends returns the high watermarks of some partitions.
func (a *app) ends(ctx context.Context, topic string, partitions []int32) (map[int32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, brokers.AnswerLimit)
	defer cancel()
	ends := map[int32]int64{}
	return ends, brokers.Retried(ctx, func() error {
		first, err := a.admin.ListStartOffsets(ctx, topic) // before the end, so that it is not beyond that by a purge
		if err != nil {
			return err
		}
		last, err := a.admin.ListEndOffsets(ctx, topic)
		if err != nil {
			return err
		}
		for _, p := range slices.Sorted(slices.Values(partitions)) {
			begin, ok := first.Lookup(topic, p)
			end, also := last.Lookup(topic, p)
			switch err := cmp.Or(begin.Err, end.Err); {
			case !ok || !also || errors.Is(err, kerr.UnknownTopicOrPartition): // not all brokers may know it yet
				return fmt.Errorf("topic %s has no partition %d: %w", topic, p, kerr.LeaderNotAvailable)
			case err != nil:
				return fmt.Errorf("topic %s: %w", topic, err)
			case end.Offset > 0 && begin.Offset >= end.Offset:
				return keygroup.Permanent(fmt.Errorf("something has deleted all records of partition %d of topic %s, so the app's state is gone; to begin anew, %s", p, topic, a.anew()))
			}
			ends[p] = end.Offset
		}
		return nil
	})
}
