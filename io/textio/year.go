package textio

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// withInferredYear gives t a year if it has none.
func withInferredYear(t model.Timestamp, lastDay time.Time) model.Timestamp {
	if !filesource.InYearZero(t) {
		return t
	}
	return model.TimestampOf(filesource.WithYear(t.Time().UTC(), lastDay))
}

// checkEventTimesHaveYear returns an error if the first event time in the files has no year. One sample suffices, because the
// same function produces all event times.
func (o Options) checkEventTimesHaveYear(ctx context.Context, files []filesource.File) error {
	const someFiles = 10
	for _, f := range files[:min(len(files), someFiles)] {
		if t := o.firstEventTime(ctx, f); t != model.NoTimestamp {
			return f.CheckYear(t)
		}
	}
	return nil
}

// firstEventTime returns the first event time in the first lines of f, or NoTimestamp. It ignores errors and panics,
// which the reader of f reports with more context.
func (o Options) firstEventTime(ctx context.Context, f filesource.File) (t model.Timestamp) {
	const someLines = 100
	t = model.NoTimestamp
	in, err := filesource.OpenFirstLines(ctx, f, o.textOptions(), cmp.Or(o.MaxLineBytes, filesource.DefaultMaxLineBytes))
	if err != nil {
		return t
	}
	defer in.Close()
	defer func() { _ = recover() }()
	for i := 0; i < someLines && t == model.NoTimestamp; i++ {
		line, err := in.NextLine()
		if err != nil {
			break
		}
		t = o.EventTime(string(line))
	}
	return t
}
