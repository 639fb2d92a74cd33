package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/localdb"
	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/objectstore"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/localstate"
)

// This file looks up an application's topics in the Kafka cluster, and creates them if they do not exist.

// An application holds the application metadata that a worker loads before it joins the consumer group. It is
// immutable, except for versionsTopicEnd.
type application struct {
	Runner
	client *kgo.Client
	admin  *kadm.Client
	blocks *blocks.Job
	// program is the value of [versions.Version.Program] for this worker.
	program string
	// id distinguishes the application from an earlier one with the same name. It is "" if the application has no
	// topics.
	id string
	// versionsTopicEnd is an offset up to which the plans topic, which lists the pipeline versions, is known to be committed. It
	// never decreases.
	versionsTopicEnd atomic.Int64
	// readingBacklog postpones a requested drain. Runner must not change, because other goroutines copy it.
	readingBacklog atomic.Bool
	// The number of brokers in the cluster, and the replication factor of the changelog topic.
	brokerCount, replicationFactor int
	// transactionalSinks has the names of the sinks that write to this cluster, and so join the runner's transactions.
	transactionalSinks map[kafkautil.Sink]string
	// The local state stores, the memory budget of tasks that spill, and the object store for snapshots. Each is nil
	// unless configured.
	localStateDir *localstate.Dir
	memory        *blocks.MemoryPool
	bucket        objectstore.Bucket
}

// defaultDatabaseMemory is the memory budget of the local Pebble database when tasks do not spill, and therefore do not
// read from it.
const defaultDatabaseMemory = 32 << 20

// bufferSizePerKeyGroup returns the size of a per-key-group buffer: the given default size, or less if the memory budget is too
// small.
func (a *application) bufferSizePerKeyGroup(defaultSize int) int {
	if a.memory == nil {
		return defaultSize
	}
	return int(min(max(a.StateMemory/64/int64(a.KeyGroups), minFlowWindowBytes), int64(defaultSize)))
}

// openStorage opens the worker's storage outside the cluster.
func (a *application) openStorage(ctx context.Context) (err error) {
	budget := localdb.Budget(a.StateMemory)
	if a.LocalDir != "" {
		a.localStateDir, err = localstate.Open(filepath.Join(a.LocalDir, a.App+"-"+a.id), localstate.Options{
			Groups: a.KeyGroups, MemoryBytes: cmp.Or(budget.DatabaseBytes(), defaultDatabaseMemory),
			OnFailure: func(err error) {
				a.Logger.Warn("discarding the local state stores; the next restores read whole changelogs", "error", err, "to do", "check the disk of -local-dir")
			},
		})
	}
	if err != nil {
		return fmt.Errorf("opening the directory for local stores (-local-dir, or kafka.Runner.LocalDir): %w", err)
	}
	if budget > 0 {
		a.memory = budget.NewPool(a.Logger)
		a.blocks.BatchSize = budget.BatchSize(a.blocks)
	}
	return a.openBucket(ctx)
}

func (a *application) close() {
	a.admin.Close()
	a.localStateDir.Close()
	if a.bucket != nil {
		a.bucket.Close()
	}
}

func (r Runner) blocksTopic() string { return r.App + "-blocks" }
func (r Runner) stateTopic() string  { return r.App + "-state" }
func (r Runner) plansTopic() string  { return r.App + "-plans" }

func (r Runner) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	baseOpts := []kgo.Opt{
		kgo.SeedBrokers(r.Brokers...), kgo.ClientID("millrace"), kgo.SASL(r.SASL...), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(100 * time.Millisecond), // refresh quickly after topic creation or a leader change
	}
	if r.Dial != nil {
		baseOpts = append(baseOpts, kgo.Dialer(r.Dial))
	} else if r.TLS != nil {
		baseOpts = append(baseOpts, kgo.DialTLSConfig(r.TLS))
	}
	return kgo.NewClient(append(baseOpts, opts...)...)
}

// inspectApplication inspects the cluster and builds the plan for p. If create is set, it creates the topics of a new
// application.
func inspectApplication(ctx context.Context, r Runner, p *model.Pipeline, create bool) (_ *application, err error) {
	if err := cmp.Or(r.Check(), p.Err()); err != nil {
		return nil, err
	}
	a := &application{Runner: r, transactionalSinks: map[kafkautil.Sink]string{}}
	a.program = digests.ProgramOf(p, program.Identity(ctx))
	if a.client, err = r.newClient(); err != nil {
		return nil, err
	}
	a.admin = kadm.NewClient(a.client)
	defer func() {
		if err != nil {
			a.admin.Close()
		}
	}()
	err = r.awaitCluster(ctx, func(ctx context.Context) error {
		a.KeyGroups = r.KeyGroups
		cluster, err := a.checkCluster(ctx)
		if err != nil {
			return r.addRemedyToError(err)
		}
		if err := a.buildPlan(ctx, p, cluster); err != nil { // validate before creating any topic
			return err
		}
		return r.addRemedyToError(a.openTopics(ctx, create))
	})
	if err != nil {
		return nil, err
	}
	if a.blocks.Groups != a.KeyGroups {
		a.blocks, err = keygroup.NewJob(p, a.KeyGroups, a.writesInTransaction)
	}
	return a, err
}

// checkCluster checks that the cluster is reachable and recent enough, and returns its ID.
func (a *application) checkCluster(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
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
			return "", fmt.Errorf("broker %d cannot list transactions, so it is older than Kafka 3.0; the runner needs 3.0 or later", b.NodeID)
		}
		if _, ok := b.KeyMaxVersion(kmsg.DeleteRecords.Int16()); b.Err == nil && !ok {
			return "", errDeleteRecordsUnsupported
		}
	}
	m, err := a.admin.BrokerMetadata(ctx)
	a.brokerCount = len(m.Brokers)
	return m.Cluster, err
}

func asKafkaSink(n *model.Node) (s kafkautil.Sink, ok bool) {
	if spec, isSink := n.Spec.(interface{ Writes() any }); isSink {
		s, ok = spec.Writes().(kafkautil.Sink)
	}
	return s, ok
}

func (a *application) writesInTransaction(n *model.Node) bool {
	s, ok := asKafkaSink(n)
	return ok && a.transactionalSinks[s] != ""
}

func (a *application) buildPlan(ctx context.Context, p *model.Pipeline, cluster string) (err error) {
	for _, n := range p.Nodes() {
		if s, ok := asKafkaSink(n); ok {
			id, err := s.ClusterID(ctx)
			if err != nil {
				return fmt.Errorf("%v: %s: %w", n.Site, n.Name, err)
			}
			if id == cluster && id != "" {
				a.transactionalSinks[s] = n.Name
			}
		}
	}
	a.blocks, err = keygroup.NewJob(p, cmp.Or(a.KeyGroups, defaultKeyGroups), a.writesInTransaction)
	return err
}

// requiredTopicSettings is the required topic configuration. Retention is disabled, because only workers can determine
// which records are obsolete.
var requiredTopicSettings = map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", maxMessageBytesSetting: "1048588"}

const maxMessageBytesSetting, minMessageSizeLimit = "max.message.bytes", 1_000_012

// segmentBytes bounds the deleted records that a partition keeps on disk, because brokers remove only whole segments.
// There is no segment.ms: it would split the changelog of a slowly changing state into ever more files.
const segmentBytes = 16 << 20

// defaultReplication leaves the number of replicas to the brokers.
const defaultReplication = -1

// openTopics validates the topics, and determines the number of key groups.
func (a *application) openTopics(ctx context.Context, create bool) error {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	names := []string{a.blocksTopic(), a.stateTopic(), a.plansTopic()} // in creation order
	var found kadm.TopicDetails
	err := kafkautil.Retry(ctx, func() (err error) {
		if found, err = a.listTopics(ctx, names); err != nil {
			return err
		}
		a.KeyGroups = cmp.Or(a.KeyGroups, len(found[names[0]].Partitions), defaultKeyGroups)
		if found.Error() == nil {
			return nil
		}

		mayBeLost := found[a.plansTopic()].Err == nil
		if mayBeLost {
			isOwnUpgrade, err := a.checkMissingTopics(ctx)
			if err != nil {
				return err
			}
			mayBeLost = !isOwnUpgrade
		}
		if !create {
			return nil
		}
		for _, name := range names {
			if found[name].Err != nil {
				if err := a.createTopic(ctx, name, mayBeLost); err != nil {
					return err
				}
			}
		}
		if found, err = a.listTopics(ctx, names); err == nil && found.Error() != nil {
			return fmt.Errorf("the new topics are not available yet: %w", kerr.LeaderNotAvailable)
		}
		return err
	})
	if err != nil || found.Error() != nil {
		return err
	}
	for _, name := range names[:2] {
		if n := len(found[name].Partitions); n != a.KeyGroups || n > maxKeyGroups {
			return fmt.Errorf("topic %s has %d partitions, but the program has %d key groups; the number is fixed for the life of an application, and is at most %d: set -key-groups to the value used at the first start, or choose another -app", name, n, a.KeyGroups, maxKeyGroups)
		}
	}
	a.replicationFactor = found[names[1]].Partitions.NumReplicas()
	first, second := found[names[0]].ID, found[names[1]].ID
	a.id = fmt.Sprintf("%x%x", first[:4], second[:4])
	if err := kafkautil.Retry(ctx, func() error { return a.checkTopicSettings(ctx, names) }); err != nil || !create {
		return err
	}
	if err := a.awaitPartitionLeaders(ctx, names); err != nil {
		return err
	}
	return a.checkDeleteRecordsAllowed(ctx)
}

// listTopics describes the named topics. The only per-topic error in the result is that the topic does not exist.
func (a *application) listTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	names = slices.Clone(names)              // the client sorts them
	a.client.PurgeTopicsFromClient(names...) // bypass the client's metadata cache
	found, err := a.admin.ListTopics(ctx, names...)
	for _, name := range names {
		if e := found[name].Err; e != nil && !errors.Is(e, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("topic %s: %w", name, e)
		}
	}
	return found, err
}

// createTopic creates one of the application's topics. The late argument must be true if the plans topic, which is
// normally created last, already exists, unless an upgrade has kept it. If that topic has records, the missing topic was
// lost, and createTopic returns an error.
func (a *application) createTopic(ctx context.Context, name string, late bool) error {
	if late {
		switch endOffsets, err := a.admin.ListEndOffsets(ctx, a.plansTopic()); {
		case err != nil:
			return markUnknownTopicRetriable(err)
		case endOffsets[a.plansTopic()][0].Offset > 0:
			return fmt.Errorf("topic %s is missing, so the application's state is lost; to start from scratch, %s", name, a.resetAdvice())
		}
	}
	partitions, config := a.KeyGroups, maps.Clone(requiredTopicSettings)
	if name == a.plansTopic() {
		partitions = 1
	} else {
		config[segmentBytesSetting] = strconv.Itoa(segmentBytes)
	}
	if err := a.createTopicWithSettings(ctx, name, partitions, config); err != nil {
		return fmt.Errorf("creating topic %s: %w", name, err)
	}
	return nil
}

// ensureTopic creates a single-partition topic if it does not exist, and returns its end offset.
func (a *application) ensureTopic(ctx context.Context, topic string, settings map[string]string) (end int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	if err = kafkautil.Retry(ctx, func() error {
		found, err := a.listTopics(ctx, []string{topic})
		if err != nil {
			return err
		}
		if found.Error() != nil {
			if err := a.createTopicWithSettings(ctx, topic, 1, settings); err != nil {
				return err
			}
		}
		endOffsets, err := a.admin.ListEndOffsets(ctx, topic)
		at, known := endOffsets.Lookup(topic, 0)
		if end = at.Offset; err == nil && (!known || at.Err != nil) { // the metadata has not reached all brokers yet
			return kerr.LeaderNotAvailable
		}
		return markUnknownTopicRetriable(err)
	}); err != nil {
		return 0, fmt.Errorf("topic %s: %w", topic, err)
	}
	return end, nil
}

func (r Runner) resetAdvice() string {
	return fmt.Sprintf("choose another -app, or stop all workers and delete the topics %s, %s and %s, as millrace reset does", r.blocksTopic(), r.stateTopic(), r.plansTopic())
}

func (a *application) checkTopicSettings(ctx context.Context, names []string) error {
	configs, err := a.admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return fmt.Errorf("reading the topics' settings: %w", a.addRequiredACLToError(err, "DESCRIBE_CONFIGS"))
	}
	for _, topic := range configs {
		if topic.Err != nil {
			return fmt.Errorf("reading the settings of topic %s: %w", topic.Name, markUnknownTopicRetriable(topic.Err))
		}
		for _, c := range topic.Configs {
			want, got := requiredTopicSettings[c.Key], c.MaybeValue()
			if n, _ := strconv.Atoi(got); c.Key == segmentBytesSetting && n > managedKafkaSegmentBytes && topic.Name != a.plansTopic() {
				a.Logger.Warn("a topic keeps up to one segment of deleted records per partition on disk", "topic", topic.Name, "segment bytes", n,
					"to do", fmt.Sprintf("set its segment.bytes to %d, or as low as the cluster allows", segmentBytes))
			}
			if c.Key == uncleanElectionSetting && got == "true" { // only a warning, so that existing applications still start
				a.Logger.Warn("a topic allows unclean leader election, so the failure of a broker can lose committed state", "topic", topic.Name,
					"to do", "set its "+uncleanElectionSetting+" to false")
			}
			if n, _ := strconv.Atoi(got); want == "" || got == want || c.Key == maxMessageBytesSetting && n >= minMessageSizeLimit {
				continue
			}
			return fmt.Errorf("topic %s has %s=%s, with which the cluster would delete or reject state; set it to %s, or choose another -app if the topic belongs to something else", topic.Name, c.Key, got, want)
		}
	}
	return nil
}
