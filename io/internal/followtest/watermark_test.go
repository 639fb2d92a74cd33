package followtest

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// clockTime parses a line's prefix, such as "10:04", as a time on the same date as the variable noon.
func clockTime(line string) model.Timestamp {
	at, err := time.Parse(time.DateOnly+"15:04", noon.Format(time.DateOnly)+line[:min(5, len(line))])
	if err != nil {
		return model.NoTimestamp
	}
	return model.TimestampOf(at)
}

func (w *followFixture) watermarkIs(want model.Timestamp) {
	w.Helper()
	if got := w.reader.Watermark(); got != want {
		w.Fatalf("the watermark is %v, want %v", got, want)
	}
}

func (w *followFixture) behindTheClock(d time.Duration) {
	w.Helper()
	w.watermarkIs(model.TimestampOf(w.now.Add(-d)))
}

func TestBacklogIsOnTimeAndThenTheWatermarkFollowsTheClock(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{EventTime: clockTime, OutOfOrderness: time.Second, Follow: &files.Follow{FollowClock: time.Minute}})
		w.settles()
		w.watermarkIs(model.MinTimestamp) // old files may still be copied in
		w.add("a", "09:00\n09:30\n09:40\n")
		w.add("b", "no time\n08:00\n09:10\n")
		w.reads("no time", "08:00", "09:10", "09:00", "09:30", "09:40")
		w.watermarkIs(clockTime("09:40").Add(-time.Second))
		w.settles()
		w.behindTheClock(time.Minute + time.Second) // idle files do not hold back the watermark

		w.restart()
		w.now = noon.Add(5 * time.Hour)
		w.add("a", "15:00\n15:30\n16:00\n")
		w.add("c", "13:00\n")
		w.reads("15:00", "15:30", "16:00", "13:00") // none of these lines is late
	})
}

func TestIncompleteInputHoldsTheWatermark(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{EventTime: clockTime, Follow: &files.Follow{Settle: time.Hour, FollowClock: time.Minute}})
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
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{EventTime: clockTime})
		w.add("a", "23:00\n")
		w.reads("23:00")
		w.behindTheClock(time.Minute)
	})
}

func TestHourlyFilesAreOnTimeAfterAQuietHour(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{EventTime: clockTime})
		w.add("11", "11:00\n11:59\n")
		w.reads("11:00", "11:59")
		w.after(time.Hour)
		w.settles()
		w.watermarkIs(clockTime("11:59"))
		w.add("12", "12:00\n12:59\n")
		w.reads("12:00", "12:59")
	})
}

func (w *followFixture) caughtUpIs(want bool) {
	w.Helper()
	if _, got := readtest.MustAs[source.CaughtUp](w.reader).CaughtUp(); got != want {
		w.Fatalf("CaughtUp is %v, want %v", got, want)
	}
}

func TestASuspendedFileHoldsTheWatermarkUntilItIsRepairedOrRemoved(t *testing.T) {
	for _, isRepaired := range []bool{true, false} {
		w := newFollowFixture(t)
		w.text("*", textio.Options{EventTime: clockTime, MaxLineBytes: 10, Follow: &files.Follow{FollowClock: time.Minute}})
		w.add("a", "09:00\n09:01 is too long\n09:02\n")
		w.add("b", "10:00\n")
		w.settles("09:00", "10:00")
		w.restart()
		w.settles()
		w.watermarkIs(clockTime("09:00"))
		w.caughtUpIs(false)

		if isRepaired {
			w.save("a", "09:00\n09:01\n09:02\n")
			w.reads("09:01", "09:02")
		} else {
			w.remove("a")
		}
		w.settles()
		w.behindTheClock(time.Minute)
		w.caughtUpIs(true)
		if len(w.late) > 0 {
			t.Errorf("late: %q", w.late)
		}
	}
}

func TestARowOf2099IsReportedAndMakesNothingLate(t *testing.T) {
	timeOf := func(line string) model.Timestamp {
		if line == "2099" {
			return model.TimestampOf(time.Date(2099, 1, 1, 0, 0, 0, 0, time.UTC))
		}
		return clockTime(line)
	}
	for _, mode := range []files.Follow{{}, {IgnoreClock: true}} {
		withAndWithoutRestarts(t, func(w *followFixture) {
			w.text("*", textio.Options{EventTime: timeOf, Follow: &mode})
			w.add("a", "2099\n09:00\n")
			w.settles("2099", "09:00")
			w.warned("code=event-time-ahead", w.path("a"))
			w.watermarkIs(clockTime("09:00"))
			w.add("a", "09:01\n")
			w.reads("09:01")
		})
	}

	// A position from a reader with a wider limit does not keep the watermark at the clock.
	w := newFollowFixture(t)
	w.text("*", textio.Options{EventTime: timeOf, Follow: &files.Follow{MaxAhead: 100 * 365 * 24 * time.Hour}})
	w.add("a", "2099\n")
	w.reads("2099")
	w.behindTheClock(time.Minute)
	reached := w.reader.Watermark()
	w.reopenWith(func() { w.text("*", textio.Options{EventTime: timeOf}) })
	w.settles()
	w.watermarkIs(reached)
	w.warned()
}

func TestTheClockCanBeIgnored(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{EventTime: clockTime, Follow: &files.Follow{IgnoreClock: true}})
		w.add("a", "09:00\n")
		w.settles("09:00")
		w.watermarkIs(clockTime("09:00"))
	})
}

func TestLastWindowOfAJobFiresAndItsLogHasTheWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFollowFixture(t)
		w.now = time.Now()
		w.add("a", "one\none\n")
		w.add("b", "\x00\x00\x00\x00one\n")
		var p model.Pipeline
		lines := textio.Read(&p, w.path("*"), textio.Options{Follow: &files.Follow{FollowClock: time.Minute}, EventTime: func(string) model.Timestamp { return model.TimestampOf(w.now) }})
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
			if took := time.Since(w.now); n != 3 || took < 2*time.Minute || took > 2*time.Minute+5*time.Second {
				t.Errorf("the count is %d, after %v", n, took)
			}
		case <-time.After(5 * time.Minute):
			t.Error("the window has not fired")
		}
		close(stop)
		job.Wait()
	})
}

func TestBusyDirectoryDoesNotStopTheWatermark(t *testing.T) {
	for name, each := range map[string]func(w *followFixture, i int, line string){
		"a cleaner removes a file before each scan": func(w *followFixture, i int, line string) {
			if w.add(fmt.Sprint("f", i), line+"\n"); i >= 3 {
				w.remove(fmt.Sprint("f", i-3))
			}
		},
		"each scan finds the first byte of a compressed file": func(w *followFixture, i int, line string) {
			if w.add(fmt.Sprint("f", i, ".gz"), gz("")[:1]); i > 0 {
				w.add(fmt.Sprint("f", i-1, ".gz"), gz(line + "\n")[1:])
			}
		},
		"each scan finds a partial line": func(w *followFixture, i int, line string) {
			if w.add(fmt.Sprint("f", i), "?"); i > 0 {
				w.add(fmt.Sprint("f", i-1), "\n")
			}
			w.add("log", line+"\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFollowFixture(t)
			w.text("*", textio.Options{EventTime: clockTime, Follow: &files.Follow{Forget: 5 * time.Minute}})
			for i := range 60 {
				each(w, i, fmt.Sprint(w.now.Format("15:04 "), i))
				w.after(10 * time.Second)
			}
			if got := w.reader.Watermark(); got < clockTime("12:07") || len(w.late) > 0 {
				t.Errorf("at %v the watermark is %v; late: %q", w.now, got, w.late)
			}
			if at := string(w.reader.Position().Position); strings.Count(at, `"file"`) > 40 {
				t.Errorf("the position still tracks old files: %s", at)
			}
		})
	}
}

func TestUnidentifiedFileHoldsTheWatermark(t *testing.T) {
	withAndWithoutRestarts(t, func(w *followFixture) {
		w.text("*", textio.Options{EventTime: clockTime, Follow: &files.Follow{Settle: time.Hour}})
		w.add("a", "12:00\n")
		w.reads("12:00")
		w.add("b.gz", gz("12:00 b\n")[:1])
		w.reads()
		w.settles()
		w.add("b.gz", gz("12:00 b\n")[1:])
		w.reads("12:00 b") // this line is not late
	})
}

func TestDatesWithoutAYearGetItFromTheirFile(t *testing.T) {
	latest := func(w *followFixture, layout string) {
		w.text("*", textio.Options{Follow: &files.Follow{IgnoreClock: true}, EventTime: func(line string) model.Timestamp {
			at, err := time.Parse(layout, line)
			w.must(err)
			return model.TimestampOf(at)
		}})
	}
	comes := func(w *followFixture, line string, year int, month time.Month, day, hour int) {
		w.Helper()
		w.add("a", line+"\n")
		w.reads(line)
		w.watermarkIs(model.TimestampOf(time.Date(year, month, day, hour, 0, 0, 0, time.UTC)))
	}
	withAndWithoutRestarts(t, func(w *followFixture) {
		latest(w, time.Stamp)
		comes(w, "Feb  1 13:00:00", 2023, 2, 1, 13)
		comes(w, "Dec 31 23:00:00", 2023, 12, 31, 23)
		comes(w, "Feb  1 11:00:00", 2024, 2, 1, 11)
		w.now = time.Date(2025, 1, 1, 1, 0, 0, 0, time.UTC)
		comes(w, "Jan  1 01:00:00", 2025, 1, 1, 1)
	})
	withAndWithoutRestarts(t, func(w *followFixture) {
		latest(w, time.TimeOnly)
		comes(w, "11:00:00", 0, 1, 1, 11)
	})
	withAndWithoutRestarts(t, func(w *followFixture) {
		type entry struct {
			At time.Time `csv:",layout=Jan _2 15:04"`
		}
		follow(w, csvio.Source(w.path("*"), csvio.Options[entry]{
			AllowNoFiles: true, Follow: &files.Follow{IgnoreClock: true},
			EventTime: func(e entry) model.Timestamp { return model.TimestampOf(e.At) },
		}))
		w.add("a", "at\nDec 31 23:00\n")
		w.reads("{0000-12-31 23:00:00 +0000 UTC}")
		w.watermarkIs(model.TimestampOf(time.Date(2023, 12, 31, 23, 0, 0, 0, time.UTC)))
	})
}
