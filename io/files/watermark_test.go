package files_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// clockTime reads the "10:04" that begins a line, as a time of the day of noon.
func clockTime(line string) model.Timestamp {
	at, err := time.Parse(time.DateOnly+"15:04", noon.Format(time.DateOnly)+line[:min(5, len(line))])
	if err != nil {
		return model.NoTimestamp
	}
	return model.TimestampOf(at)
}

func (w *world) watermarkIs(want model.Timestamp) {
	w.Helper()
	if got := w.reader.Watermark(); got != want {
		w.Fatalf("the watermark is %v, want %v", got, want)
	}
}

func (w *world) behindTheClock(d time.Duration) {
	w.Helper()
	w.watermarkIs(model.TimestampOf(w.now.Add(-d)))
}

func TestABacklogIsOnTimeAndThenTheClockCounts(t *testing.T) {
	both(t, func(w *world) {
		w.text("*", textio.Options{EventTime: clockTime, OutOfOrderness: time.Second})
		w.settles()
		w.watermarkIs(model.MinTimestamp) // old files may still be copied in
		w.add("a", "09:00\n09:30\n09:40\n")
		w.add("b", "no time\n08:00\n09:10\n")
		w.reads("no time", "08:00", "09:10", "09:00", "09:30", "09:40")
		w.watermarkIs(clockTime("09:40").Add(-time.Second))
		w.settles()
		w.behindTheClock(time.Minute + time.Second) // the quiet files do not hold it

		w.restart()
		w.now = noon.Add(5 * time.Hour)
		w.add("a", "15:00\n15:30\n16:00\n")
		w.add("c", "13:00\n")
		w.reads("15:00", "15:30", "16:00", "13:00") // and none is late
	})
}

func TestWhatIsWaitedForHoldsTheWatermark(t *testing.T) {
	both(t, func(w *world) {
		w.text("*", textio.Options{EventTime: clockTime, Follow: &files.Follow{Settle: time.Hour}})
		first, rest := gzipped("11:00\n", "11:01\n")
		w.add("a.gz", first)
		w.add("b", "11:50\n")
		w.reads("11:00", "11:50")
		w.settles()
		w.watermarkIs(clockTime("11:00"))
		w.add("a.gz", rest)
		w.reads("11:01")
		w.settles()
		w.behindTheClock(time.Minute)
	})
}

func TestATimeInTheFutureMakesNothingLate(t *testing.T) {
	both(t, func(w *world) {
		w.text("*", textio.Options{EventTime: clockTime})
		w.add("a", "23:00\n")
		w.reads("23:00")
		w.behindTheClock(time.Minute)
	})
}

func TestTheClockCanBeIgnored(t *testing.T) {
	both(t, func(w *world) {
		w.text("*", textio.Options{EventTime: clockTime, Follow: &files.Follow{IgnoreClock: true}})
		w.add("a", "09:00\n")
		w.settles("09:00")
		w.watermarkIs(clockTime("09:00"))
	})
}

func TestTheLastWindowOfARunFiresAndItsLogHasTheWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.now = time.Now()
		w.add("a", "one\none\n")
		w.add("b.gz", "no gzip")
		var p model.Pipeline
		lines := textio.Read(&p, w.path("*"), textio.Options{Follow: &files.Follow{}, EventTime: func(string) model.Timestamp { return model.TimestampOf(w.now) }})
		fired := make(chan int64, 1)
		counts := transforms.Count(transforms.Window(lines, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}))
		transforms.ForEachElement(counts, func(_ context.Context, e model.Element[model.KV[string, int64]]) error {
			fired <- e.Value.Value
			return nil
		})
		stop := make(chan struct{})
		job := direct.Runner{Parallelism: 3, Stop: stop, Logger: slog.New(slog.NewTextHandler(&w.log, nil))}.Start(t.Context(), &p)
		select {
		case n := <-fired:
			if took := time.Since(w.now); n != 2 || took < 2*time.Minute || took > 2*time.Minute+5*time.Second {
				t.Errorf("the count is %d, after %v", n, took)
			}
		case <-time.After(5 * time.Minute):
			t.Error("the window has not fired")
		}
		close(stop)
		job.Wait()
		if !strings.Contains(w.log.String(), "a file is set aside") {
			t.Errorf("the log has:\n%s", &w.log)
		}
	})
}
