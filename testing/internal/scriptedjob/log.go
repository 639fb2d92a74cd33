package scriptedjob

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file lets a replaced source read the messages that a replaced sink has committed.

// detach returns a message that shares no bytes with its element.
func detach(message *scripted.Record) *scripted.Record {
	if message == nil {
		return nil
	}
	own := *message
	own.Key = bytes.Clone(message.Key)
	own.Value = bytes.Clone(message.Value)
	return &own
}

// publish appends a message to the log.
func (d *Destination) publish(message *scripted.Record) {
	if d.description.Log.StampsAtCommit {
		message.Time = model.TimestampOf(time.Now())
	}
	d.log = append(d.log, message)
}

// SendsMessages reports whether the destination has a log.
func (d *Destination) SendsMessages() bool { return d.description.Log != nil }

// LogLength returns the number of committed messages.
func (d *Destination) LogLength() int { return len(d.log) }

// CanAppend reports whether the latest process has a replaced source, and whether that has ended.
func (j *Job) CanAppend(name string) (exists, hasEnded bool) {
	if j.inputNamed(name) == nil {
		return false, false
	}
	return true, j.partitions[name][0].Ended
}

func (j *Job) inputNamed(name string) *input {
	if j.process == nil {
		return nil
	}
	if i := slices.IndexFunc(j.process.inputs, func(in *input) bool { return in.declaration.Name == name }); i >= 0 {
		return j.process.inputs[i]
	}
	return nil
}

// Route returns the step that appends a message of a log to a source. It returns nil if the message is for other readers.
func (j *Job) Route(from *Destination, offset int, to string) (*Step, error) {
	log, record := from.description.Log, *from.log[offset]
	topics, hasTopics := source.As[scripted.TopicSource](j.inputNamed(to).original)
	if hasTopics && log.HasSeveralTopics && !topics.ReadsTopic(record.Topic) {
		return nil, nil
	}

	n := len(j.partitions[to])
	partition := offset % n // a message without a key may go to any partition
	if log.Partition != nil {
		if chosen, isChosen := log.Partition(&record, n); isChosen {
			partition = chosen
		}
	}
	if partition < 0 || partition >= n {
		return nil, fmt.Errorf("the sink has chosen the partition %d for the key %.40q, but the source %q has 0 to %d; correct its Partition function", partition, record.Key, to, n-1)
	}
	return &Step{Kind: Append, Source: to, Partition: partition, Record: &record}, nil
}

// Sources returns the names of the replaced sources that have not ended. If sink is not "", they are upstream of that sink.
func (j *Job) Sources(sink string) (names []string) {
	var upstream []*model.Node
	for _, out := range j.process.outputs {
		if out.declaredAs == sink {
			upstream = append(upstream, engine.SourcesOf(out.node)...)
		}
	}
	for _, in := range j.process.inputs {
		name := in.declaration.Name
		if in.isReplaced() && !j.partitions[name][0].Ended && (sink == "" || slices.Contains(upstream, in.node)) {
			names = append(names, name)
		}
	}
	return names
}

// NeedsCheckpoint reports whether elements have moved since the last checkpoint. The counts of the destinations do not suffice,
// because some transforms hold their output until a checkpoint.
func (j *Job) NeedsCheckpoint() bool { return j.IsRunning() && j.process.hasNewElements }

// ElapseToCheckpoint lets at most d pass in a running job. It stops when a checkpoint is needed and due, without taking it, and
// returns the time that has passed.
func (j *Job) ElapseToCheckpoint(d time.Duration) (time.Duration, error) {
	p, start := j.process, j.elapsed
	p.stopsForCheckpoint = true
	defer func() { p.stopsForCheckpoint = false }()

	j.lastStep = start
	err := j.bubble.do(func() error { return p.runUntil(start + d) })
	return min(j.elapsed-start, d), err
}
