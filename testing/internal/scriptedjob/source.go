package scriptedjob

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sourcecontract/untyped"
	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A replacedSource is what the runner sees of a source. It hides the optional interfaces that would contact a server, such as
// discovery and acknowledgements.
type replacedSource struct {
	process     *process
	inputs      []*input
	original    engine.SourceSpec
	description string
	feed        *scripted.Feed // nil for a lookup, and for a local source that is not replaced
	// converted is nil if the program's own source is read.
	converted source.Source[reflect.Value]
}

func (p *process) newSource(inputs []*input) *replacedSource {
	first := inputs[0]
	s := &replacedSource{process: p, inputs: inputs, original: first.node.Spec.(engine.SourceSpec), description: engine.Describe(first.node)}
	if !first.isReplaced() {
		return s
	}

	if first.isLookup() {
		s.converted = lookupSource{s}
		return s
	}

	s.feed = new(scripted.Feed)
	for _, in := range inputs {
		s.feed.Partitions = append(s.feed.Partitions, p.job.partitions[in.declaration.Name]...)
	}
	if _, hasMessages := source.As[scripted.MessageSource](first.original); hasMessages && first.declaration.Type == nil {
		return s
	}
	s.converted = elementSource{s}
	if _, isExternal := source.As[source.External](first.original); isExternal {
		s.converted = externalElementSource{elementSource{s}}
	}
	if first.policy != nil {
		s.converted = first.policy.applyTo(s.converted)
	}
	return s
}

func (s *replacedSource) inputOf(p *scripted.Partition) *input {
	return s.inputs[slices.IndexFunc(s.inputs, func(in *input) bool { return in.declaration.Name == p.Input })]
}

func (s *replacedSource) Bounded() bool    { return s.original.Bounded() }
func (s *replacedSource) Describe() string { return s.description }
func (s *replacedSource) Concurrent()      {}

func (s *replacedSource) IdleAfter() time.Duration {
	if idling, ok := source.As[source.Idling](s.original.Reads()); ok && !s.process.job.config.IgnoresIdleness {
		return idling.IdleAfter()
	}
	return 0
}

func (s *replacedSource) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	if s.converted != nil {
		return s.converted.Splits(ctx, hint)
	}
	return s.original.Splits(scripted.WithFeed(ctx, s.feed), hint)
}

func (s *replacedSource) Open(ctx context.Context, split source.Split) (_ source.Reader[reflect.Value], err error) {
	r := &reader{source: s, job: s.process.job, id: split.ID, wake: func() {}, watermark: model.MinTimestamp}
	r.earliest, r.latest = model.MaxTimestamp, model.MinTimestamp
	ctx = stamping.WithScriptedClock(ctx)
	if s.converted != nil {
		r.Reader, err = s.converted.Open(ctx, split)
	} else {
		r.Reader, err = untyped.Open(scripted.WithFeed(ctx, s.feed), s.original.Reads(), split)
	}
	if err != nil {
		return nil, err
	}
	r.isResumed = s.feed != nil && r.Progress().Done > 0
	r.updateWatermark()
	s.process.readers = append(s.process.readers, r)
	return r, nil
}

// A Reading is what a source has made of one record.
type Reading struct {
	// Timestamp is the earliest of its elements, and Watermark is that of its partition afterwards.
	Timestamp, Watermark model.Timestamp
	IsLate               bool
	// MayBeReordered is set if only the watermark limits the order of the record within its partition.
	MayBeReordered bool
	// IsBatch is set if the source is bounded and has no watermark.
	IsBatch bool
}

// A reader reads one split of a replacedSource.
type reader struct {
	source.Reader[reflect.Value]
	source    *replacedSource
	job       *Job
	id        string
	wake      func()
	watermark model.Timestamp
	// earliest and latest are the range of the timestamps that it has read.
	earliest, latest model.Timestamp
	// isResumed is set if an earlier process has read some of the records.
	isResumed bool
	isClosed  bool
}

func (r *reader) Unwrap() any        { return r.Reader }
func (r *reader) WakeBy(wake func()) { r.wake = wake }

func (r *reader) Close() error {
	r.isClosed = true
	r.wake = func() {}
	return r.Reader.Close()
}

func (r *reader) hasRecords() bool {
	progress := r.Progress()
	return progress.Done < progress.Total
}

func (r *reader) Read(ctx context.Context, limit int, emit func(*reflect.Value, model.Timestamp)) (source.Status, error) {
	if r.source.feed == nil {
		status, err := r.Reader.Read(ctx, limit, emit)
		if r.job.isEnding && status.ResumeAfter > 0 {
			return source.Status{Done: true}, err
		}
		return status, err
	}

	pause := r.job.pollInterval()
	if r.job.isInBacklog && !r.hasRecords() {
		return source.Status{ResumeAfter: pause}, nil
	}
	status, err := r.readRecord(ctx, emit)
	if status.ResumeAfter > 0 {
		status.ResumeAfter = pause
	}
	return status, err
}

// pollInterval grows while time passes, so that a month takes few more polls than a minute.
func (j *Job) pollInterval() time.Duration {
	return max(scripted.PollInterval, (j.elapsed-j.lastStep)/20)
}

func (r *reader) readRecord(ctx context.Context, emit func(*reflect.Value, model.Timestamp)) (source.Status, error) {
	in := r.source.inputs[0]
	before := max(r.Watermark(), r.source.sentWatermark())
	earliest := model.MaxTimestamp
	status, err := r.Reader.Read(ctx, 1, func(element *reflect.Value, at model.Timestamp) {
		if at > model.MinTimestamp {
			earliest = min(earliest, at)
			r.latest = max(r.latest, at)
		}
		emit(element, at)
	})
	if earliest < model.MaxTimestamp {
		r.earliest = min(r.earliest, earliest)
		if earliest < before {
			r.source.process.lateRecords[in.node]++
		}
		r.job.readings[r.source.feed.LastRead] = Reading{
			Timestamp:      earliest,
			Watermark:      r.Watermark(),
			IsBatch:        r.source.Bounded() && r.Watermark() == model.MinTimestamp,
			IsLate:         earliest < before,
			MayBeReordered: !in.description.IsTable && !in.description.FollowsClock && !in.hasNoWatermark(),
		}
	}
	return status, err
}

// sentWatermark returns the watermark of the whole source, which passes that of an idle split.
func (s *replacedSource) sentWatermark() model.Timestamp {
	w := model.MaxTimestamp
	for _, op := range s.process.ops {
		if op.Node == s.inputs[0].node {
			w = min(w, op.SentWatermark())
		}
	}
	return w
}

func (r *reader) Watermark() model.Timestamp {
	if !r.job.isInBacklog && !r.isClosed {
		r.updateWatermark()
	}
	return r.watermark
}

func (r *reader) updateWatermark() {
	w := r.Reader.Watermark()
	now := model.TimestampOf(r.job.Now())
	switch in := r.source.inputs[0]; {
	case in.policy != nil && in.policy.minLag > 0:
		w = min(w, now.Add(-in.policy.minLag))
	case in.policy == nil && in.description.FollowsClock && !r.hasRecords() && r.job.elapsed > 0: // the first rows may be older
		w = now
	}
	if raised, ok := r.job.raised[r.source.inputs[0].declaration.Name]; ok {
		w = max(w, raised)
	}
	r.watermark = max(r.watermark, w)
}
