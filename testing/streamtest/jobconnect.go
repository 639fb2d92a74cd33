package streamtest

import (
	"slices"
	"time"

	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// Connect makes a source read all messages that a sink has committed or will commit, as a topic does:
//
//	streamtest.Connect(streamtest.ReplaceSink[kafkaio.Record](job, "write orders"), streamtest.ReplaceRawSource(job, "read orders", 2))
//
// The sink must send messages, as those of Kafka, HTTP, NATS, MQTT and cloud queues do. They pass through the program's encoder
// and decoder. A Kafka record keeps its topic, key, headers and timestamp, may be a tombstone, and goes to the partition that
// the sink chooses. As in production, its timestamp is never ahead of the sink's clock; see [StartAt].
//
// The sink may belong to another job, whose [RunJob] has returned or encloses that of the source. Each job has its own clock.
// Within one job, [Job.Elapse] takes a checkpoint every 10 seconds while elements move, and [Job.End] ends the source
// after the sink's last message. [CheckVariations] repeats the messages as input of the source.
func Connect[T any](from *Sink[T], to *RawSource) {
	to.input.job.t.Helper()
	connect(from.output, to.input)
}

// A connection delivers the messages of a sink to a source.
type connection struct {
	from *jobOutput
	to   jobInput
	// offset is that of the next message in the sink's log.
	offset       int
	isDelivering bool
}

// maxRounds ends a cycle whose messages never cease.
const maxRounds = 1000

func connect(from *jobOutput, to jobInput) {
	to.job.t.Helper()
	c := &connection{from: from, to: to}
	to.job.connections = append(to.job.connections, c)
	if from.job != to.job && !from.job.isClosed {
		from.job.connections = append(from.job.connections, c)
	}
	c.deliver()
}

// deliverMessages follows each step.
func (j *Job) deliverMessages() {
	j.t.Helper()
	for _, c := range j.connections {
		c.deliver()
	}
}

func (c *connection) deliver() {
	reader := c.to.job
	reader.t.Helper()
	d := c.from.job.running.Destination(c.from.name)
	exists, hasEnded := reader.running.CanAppend(c.to.name)
	switch {
	case d == nil || !exists || c.isDelivering || reader.isClosed:
		return
	case !d.SendsMessages():
		reader.t.Fatalf("cannot connect the sink %q, which does not send messages; pass its Rows to a source of ReplaceSource instead", c.from.name)
	case hasEnded && reader != c.from.job: // a topic outlasts its readers
		return
	case hasEnded && c.offset < d.LogLength():
		reader.t.Fatalf("the sink %q has committed a message after the end of the source %q; end a cycle only when it has no open windows or timers", c.from.name, c.to.name)
	}

	// Each message is a step, after which a sink without transactions may have more.
	c.isDelivering = true
	defer func() { c.isDelivering = false }()
	for round := 0; c.offset < d.LogLength(); round++ {
		c.checkRound(round)
		for end := d.LogLength(); c.offset < end; c.offset++ {
			c.deliverNext(d)
		}
	}
}

func (c *connection) deliverNext(d *scriptedjob.Destination) {
	reader := c.to.job
	reader.t.Helper()
	s, err := reader.running.Route(d, c.offset, c.to.name)
	if err != nil {
		reader.t.Fatalf("the sink %q: %v", c.from.name, err)
	}
	if s != nil {
		c.to.append(s.Partition, string(s.Record.Value), s.Record)
	}
}

func (c *connection) checkRound(round int) {
	c.to.job.t.Helper()
	if round == maxRounds {
		c.to.job.t.Fatalf("the sink %q still has new messages for the source %q after %d rounds; make the cycle end", c.from.name, c.to.name, maxRounds)
	}
}

// loops returns the connections from the running job to itself.
func (j *Job) loops() []*connection {
	return slices.DeleteFunc(slices.Clone(j.connections), func(c *connection) bool {
		exists, _ := j.running.CanAppend(c.to.name)
		return c.from.job != c.to.job || !exists || !j.running.IsRunning() || j.running.Destination(c.from.name) == nil
	})
}

// elapseWithLoops lets time pass while the job reads its own output, which would be late if it arrived only afterwards. It
// returns the rest of d.
func (j *Job) elapseWithLoops(d time.Duration) time.Duration {
	j.t.Helper()
	for j.startOnce(); d > 0 && len(j.loops()) > 0; {
		passed, err := j.running.ElapseToCheckpoint(d)
		d -= passed

		s := scriptedjob.Step{Kind: scriptedjob.Elapse, Duration: passed}
		j.record(s, "elapse "+passed.String())
		j.played.FirstRun.Do(s)
		if err == nil {
			err = j.running.Do(scriptedjob.Step{Kind: scriptedjob.Elapse}) // takes the checkpoint
		}
		j.finishStep(err)
	}
	return d
}

// endLoops ends the sources from upstream to downstream, so that each has read all messages of its sinks.
func (j *Job) endLoops() {
	j.t.Helper()
	for j.startOnce(); len(j.loops()) > 0; {
		j.drainLoops()
		open := j.running.Sources("")
		if len(open) == 0 {
			return
		}
		next := slices.IndexFunc(open, func(source string) bool {
			return !slices.ContainsFunc(j.loops(), func(c *connection) bool { return c.to.name == source && j.running.Sources(c.from.name) != nil })
		})
		j.do(scriptedjob.Step{Kind: scriptedjob.EndSource, Source: open[max(next, 0)]}) // a cycle has no first source
	}
}

// drainLoops takes checkpoints until no message is in transit.
func (j *Job) drainLoops() {
	j.t.Helper()
	for round := 0; j.running.NeedsCheckpoint(); round++ {
		j.loops()[0].checkRound(round)
		j.do(scriptedjob.Step{Kind: scriptedjob.Checkpoint})
	}
}
