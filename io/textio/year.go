package textio

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// dated gives t a year if it has none.
func dated(t model.Timestamp, lastDay time.Time) model.Timestamp {
	if !filesource.InYearZero(t) {
		return t
	}
	return model.TimestampOf(filesource.Dated(t.Time().UTC(), lastDay))
}

// checkYears returns an error if the first event time in the files is a date without a year. One time
// is enough, since the same function makes all.
func (o Options) checkYears(ctx context.Context, files []filesource.File) error {
	const someFiles = 10
	for _, f := range files[:min(len(files), someFiles)] {
		t := o.firstTime(ctx, f)
		if t == model.NoTimestamp {
			continue
		}
		// The first day of the year 0 has the times that have no date at all.
		if !filesource.InYearZero(t) || t.Time().UTC().YearDay() == 1 {
			return nil
		}
		year, month, day := f.LastDay().Date()
		return fmt.Errorf("the times of %s have no year: EventTime returns %v; set LastDay to the last day that they can be from; by the time of the file, that is time.Date(%d, %d, %d, 0, 0, 0, 0, time.UTC)", f.Path, t, year, month, day)
	}
	return nil
}

// firstTime returns the first event time in the first lines of f, or NoTimestamp. It leaves errors and
// panics to the reader of f, which knows better what to say and to do.
func (o Options) firstTime(ctx context.Context, f filesource.File) (t model.Timestamp) {
	const someLines = 100
	t = model.NoTimestamp
	in, err := filesource.Peek(ctx, f, o.text(), cmp.Or(o.MaxLineBytes, filesource.DefaultMaxLineBytes))
	if err != nil {
		return t
	}
	defer in.Close()
	defer func() { _ = recover() }()
	for i := 0; i < someLines && t == model.NoTimestamp; i++ {
		line, err := in.Line()
		if err != nil {
			break
		}
		t = o.EventTime(string(line))
	}
	return t
}
