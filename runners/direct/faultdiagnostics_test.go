package direct_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/faultapp"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A shop is a job in a simulated environment, on a synctest clock.
type shop struct {
	*faultapp.World
	runners.Job
	t    *testing.T
	log  *logged
	disk *failingFS
}

// startFaultAppJob starts the job and lets it run for 30 seconds.
func startFaultAppJob(t *testing.T, r direct.Runner, idleAfter time.Duration) *shop {
	r.Parallelism = 2
	return startFaultAppJobIn(t, faultapp.NewWorld(30), r, idleAfter)
}

func startFaultAppJobIn(t *testing.T, world *faultapp.World, r direct.Runner, idleAfter time.Duration) *shop {
	s := &shop{World: world, t: t, log: newCapturingLogger(), disk: &failingFS{FS: vfs.NewMem()}}
	var p model.Pipeline
	s.BuildPipeline(&p, idleAfter)
	r.Logger, r.Checkpoints.Dir = s.log.Logger, "/state"
	r.Checkpoints = r.Checkpoints.On(s.disk)
	s.Job = r.Start(t.Context(), &p)
	t.Cleanup(func() {
		s.Set(faultapp.None)
		<-s.Done()
	})
	time.Sleep(30*time.Second + 500*time.Millisecond) // avoid whole seconds, when the job runs its diagnostics
	return s
}

// await polls the job and returns the first report that satisfies the predicate.
func (s *shop) await(within time.Duration, what string, is func(runners.Report) bool) runners.Report {
	s.t.Helper()
	for begun := time.Now(); ; time.Sleep(time.Second) {
		r := s.Report()
		if is(r) {
			s.t.Logf("after %v: %s", time.Since(begun), what)
			return r
		}
		if time.Since(begun) >= within {
			s.t.Fatalf("timed out after %v: %s\ndiagnostics: %+v\nholds: %+v\nstages: %+v\nlog:\n%s", within, what, r.Findings, r.Holds, r.Stages, s.log.text())
		}
	}
}

// finds waits for a diagnostic of the given kind.
func (s *shop) finds(kind runners.DiagnosticKind, within time.Duration) runners.Report {
	s.t.Helper()
	return s.await(within, string(kind), func(r runners.Report) bool {
		return slices.ContainsFunc(r.Findings, func(f runners.Diagnostic) bool { return f.Kind == kind })
	})
}

// closes lets the job read its remaining input, checks that each order is committed exactly once, and stops the job.
func (s *shop) closes(missing int) {
	s.t.Helper()
	s.Set(faultapp.QuietTopic)
	s.await(2*time.Minute, "all is committed", func(runners.Report) bool { return s.Check(missing) == nil })
	s.Stop()
	if _, err := s.Wait(); err != runners.ErrStopped {
		s.t.Error(err)
	}
}

// heldBy returns descriptions of what is holding back the named aggregation's watermark.
func heldBy(r runners.Report, name string) (links []string) {
	for _, h := range r.Holds {
		for _, l := range h.Links {
			if h.Name == name {
				links = append(links, string(l.Kind)+" "+strings.Split(l.Name, ",")[0])
			}
		}
	}
	return links
}

func wantIn(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%s", what, part, text)
		}
	}
}

func TestEachTroubleIsNamedInTimeAndNothingElseIs(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it polls through a long simulated time")
	for _, c := range []struct {
		trouble  faultapp.Fault
		kind     runners.DiagnosticKind
		within   time.Duration
		severity runners.Severity
		words    []string // expected in the diagnostic's text
		logged   string
		chain    []string // the expected chain of watermark holds, starting at Revenue
	}{
		{
			faultapp.SilentPartition, runners.WatermarkStalled, 35 * time.Second, runners.SeverityError,
			[]string{"Revenue is stalled: split orders-2 of Orders is silent", "since 00:00:31", "IdleAfter", "shop.go:"}, "orders-2 of Orders is silent",
			[]string{"window Revenue", "transform Customers", "source Orders", "split orders-2"},
		},
		{
			faultapp.QuietTopic, runners.WatermarkStalled, 35 * time.Second, runners.SeverityWarning,
			[]string{"Revenue is stalled: Orders sends nothing"}, "Orders sends nothing",
			[]string{"window Revenue", "transform Customers", "source Orders", "split orders-0"},
		},
		{
			faultapp.HangingService, runners.CallHangs, 12 * time.Second, runners.SeverityError,
			[]string{"the service called by RiskScore does not respond", "Timeout"}, "RiskScore does not respond",
			[]string{"window Revenue", "call RiskScore"},
		},
		{
			faultapp.HangingCode, runners.StepHangs, 12 * time.Second, runners.SeverityError,
			[]string{"code in the stage Orders does not return", "Orders, Check", "kill -QUIT"}, "Orders does not return",
			[]string{"window Revenue", "transform Customers", "task Orders"},
		},
		{
			faultapp.HangingSink, runners.CommitHangs, 21 * time.Second, runners.SeverityError,
			[]string{"the sink Ledger does not respond", "checkpoint 4", "-checkpoint-failures"}, "a sink's commit is slow",
			[]string{"result Revenue", "checkpoint Checkpoint 4", "sink Ledger"},
		},
		{
			faultapp.SlowSink, runners.FallsBehind, time.Minute, runners.SeverityError,
			[]string{"falls behind Orders: the stage Spread limits it", "Spread, Ledger"}, "falls behind Orders", nil,
		},
		{
			faultapp.HotKey, runners.HotKeyFound, 25 * time.Second, runners.SeverityWarning,
			[]string{"of the elements of Customers", "“crawler”"}, "key=crawler", nil,
		},
		{
			faultapp.LateFlood, runners.ElementsDropped, 2 * time.Second, runners.SeverityWarning,
			[]string{"too late for Revenue", "10 min late", "Lateness"}, "dropped as too late", nil,
		},
	} {
		t.Run(string(c.trouble), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startFaultAppJob(t, direct.Runner{}, 0)
				s.Set(c.trouble)
				r := s.finds(c.kind, c.within)
				if len(r.Findings) != 1 || r.Findings[0].Severity != c.severity {
					t.Errorf("want one diagnostic, of severity %s: %+v", c.severity, r.Findings)
				}
				wantIn(t, "the finding", fmt.Sprint(r.Findings[0]), c.words...)
				if got := heldBy(r, "Revenue"); c.chain != nil && !slices.Equal(got, c.chain) {
					t.Errorf("Revenue is held back by %q, want %q", got, c.chain)
				}
				time.Sleep(40 * time.Second)
				wantIn(t, "the log", s.log.text(), c.logged)
				if later := s.Report().Findings; len(later) != 1 || !later[0].Since.Equal(r.Findings[0].Since) {
					t.Errorf("the fault persists, but the diagnostics are %+v", later)
				}
				s.Set(faultapp.None)
				s.await(65*time.Second, "all is well", func(r runners.Report) bool { return len(r.Findings) == 0 })
				s.closes(0)
			})
		})
	}
}

// More tasks are the remedy for a slow sink. The watermarks of a backlog must not keep them from working side by side.
func TestMoreTasksCatchUpDespiteASlowSink(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it polls through a long simulated time")
	synctest.Test(t, func(t *testing.T) {
		const tasks = 32 // which can write 160 orders per second, and a minute's backlog in 11.3 s
		minutes := thorough.Size[int64](1, 10)
		limit := time.Duration(thorough.Size(20, 120)) * time.Second
		world := faultapp.NewWorld(30)
		world.Set(faultapp.SlowSink)
		time.Sleep(time.Duration(minutes) * time.Minute)

		s := startFaultAppJobIn(t, world, direct.Runner{Parallelism: tasks}, 0)
		s.await(limit, "the backlog is written", func(r runners.Report) bool {
			sink := r.Stages[2]
			return sink.Elements >= minutes*60*30
		})
		s.Set(faultapp.None)
		s.closes(0)
	})
}

func TestHealthyJobHasMetricsAndNoDiagnostics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{}, 0)
		for range 90 {
			if time.Sleep(time.Second); len(s.Report().Findings) > 0 {
				t.Fatalf("%+v", s.Report().Findings)
			}
		}
		r := s.Report()
		near := func(what string, got, want float64) {
			if got < 0.9*want || got > 1.1*want {
				t.Errorf("%s is %v, want about %v", what, got, want)
			}
		}
		near("the rate of the source", r.Stages[0].PerSecond, 30)
		near("the rate of its edge", r.Edges[0].PerSecond, 30)
		near("the rate of a split", r.Sources[0].Splits[0].PerSecond, 10)
		near("how far the sink is behind", r.Now.Sub(r.Commits[0].Complete.Time()).Seconds(), 2.6)
		var elements int64
		for _, n := range r.Latency.Counts {
			elements += n
		}
		near("the number of committed elements", float64(elements), 3600)
		near("their mean latency", r.Latency.Seconds/float64(elements), 5) // half of the time between checkpoints
		if r.CatchingUp || !r.Endless || r.Checkpoints.Newest != 12 || r.Stages[1].StateBytes == 0 || r.Stages[0].StateBytes != 0 {
			t.Errorf("the report is %+v", r)
		}
		if want := []string{"window Revenue", "transform Customers", "source Orders"}; !slices.Equal(heldBy(r, "Revenue"), want) {
			t.Errorf("Revenue waits for %q, want %q", heldBy(r, "Revenue"), want)
		}
		if text := s.log.text(); strings.Contains(text, "WARN") {
			t.Error(text)
		}
		s.closes(0)
	})
}

func TestASilentPartitionIsNamedWithoutAStateDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shop{World: faultapp.NewWorld(30), t: t, log: newCapturingLogger()}
		var p model.Pipeline
		s.BuildPipeline(&p, 0)
		s.Job = direct.Runner{Parallelism: 2, Logger: silentLogger}.Start(t.Context(), &p)
		time.Sleep(15*time.Second + 500*time.Millisecond)
		s.Set(faultapp.SilentPartition)
		wantIn(t, "the finding", s.finds(runners.WatermarkStalled, 35*time.Second).Findings[0].What, "orders-2")
		s.Stop()
		<-s.Done()
	})
}

func TestAnIdlePartitionHoldsNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{}, 10*time.Second)
		s.Set(faultapp.SilentPartition)
		time.Sleep(time.Minute)
		r := s.Report()
		if behind := r.Now.Sub(r.Commits[0].Complete.Time()); len(r.Findings) > 0 || behind > 5*time.Second || slices.Contains(heldBy(r, "Revenue"), "split orders-2") {
			t.Errorf("results are %v behind: %+v %+v", behind, r.Findings, r.Holds)
		}
		s.closes(0)
	})
}

func TestHungCallShowsInTheProgressLineAndBecomesStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{}, 0)
		s.Set(faultapp.HangingSink)
		r := s.finds(runners.CommitHangs, time.Minute)
		wantIn(t, "the progress line", r.String(), "for 1", "the sink Ledger does not respond")
		if r.Findings[0].Stuck {
			t.Error("the job is reported as stuck too early")
		}
		s.await(5*time.Minute, "stuck", func(r runners.Report) bool { return r.Findings[0].Stuck })
		s.closes(0)
	})
}

func TestFailingJobReportsTheErrorAndTheNextRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{Restart: restart.FixedDelay{Delay: 20 * time.Second}}, 0)
		s.Set(faultapp.PoisonRecord)
		time.Sleep(30 * time.Second)
		r := s.Report()
		if r.State != runners.Restarting || len(r.Failures) != 1 || len(r.Findings) != 1 || r.Restart.Next.Sub(r.Failures[0].At) != 20*time.Second {
			t.Fatalf("%+v", r)
		}
		wantIn(t, "the failure", fmt.Sprintf("%+v", r.Failures[0]), "Times:2 Transform:Check Line:shop.go:", "panic: runtime error: integer divide", "Cents:0")
		wantIn(t, "the finding", fmt.Sprint(r.Findings[0]), "fails repeatedly in Check", "checkpoint 3", "restarts at 00:01:10", "-quarantine-after")
		if want := []string{"result Revenue", "run Restart 2", "transform Check"}; !slices.Equal(heldBy(r, "Revenue"), want) {
			t.Errorf("Revenue waits for %q, want %q", heldBy(r, "Revenue"), want)
		}
	})
}

func TestQuarantinedElementProducesADiagnostic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{Restart: restart.Default(), QuarantineAfter: 3}, 0)
		s.Set(faultapp.PoisonRecord)
		r := s.finds(runners.ElementQuarantined, 10*time.Second)
		if len(r.Findings) != 1 || r.SetAside != 1 || r.Findings[0].Subject != "Check" || !strings.Contains(r.String(), "1 quarantined") {
			t.Errorf("%v\n%+v", r, r.Findings)
		}
		s.closes(1)
	})
}

func TestAFullDiskIsNamed(t *testing.T) {
	for tolerated, kind := range map[int]runners.DiagnosticKind{0: runners.RunFails, 100: runners.CheckpointsFail} {
		synctest.Test(t, func(t *testing.T) {
			s := startFaultAppJob(t, direct.Runner{Restart: restart.FixedDelay{Delay: 5 * time.Second}, Checkpoints: direct.Checkpoints{Tolerate: tolerated}}, 0)
			s.disk.fail(syscall.ENOSPC)
			r := s.finds(kind, 12*time.Second)
			wantIn(t, "the finding", fmt.Sprint(r.Findings), "no space left", "Free up disk space", "checkpoint 3")
			time.Sleep(time.Minute)
			if r = s.Report(); len(r.Findings) != 1 || r.Findings[0].Kind != kind || r.Findings[0].Severity != runners.SeverityError {
				t.Errorf("the disk is still full, but the diagnostics are %+v", r.Findings)
			}
			s.disk.fail(nil)
			s.await(30*time.Second, "nothing is wrong", func(r runners.Report) bool {
				return len(r.Findings) == 0 || r.Findings[0].Severity == runners.SeverityWarning
			})
			s.closes(0)
		})
	}
}

// A timerHolder sets, for one key, a processing-time timer that holds the watermark.
type timerHolder struct{ timer state.ProcessingTimer }

func (h timerHolder) Cells() []state.Cell { return []state.Cell{h.timer} }

func (h timerHolder) Process(_ context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[int64]) error {
	if out.Emit(e.Value % 3); e.Key == 42 {
		h.timer.SetWithOutput(e, state.Now(e).Add(time.Hour), e.Timestamp)
	}
	return nil
}

func (timerHolder) OnTimer(context.Context, *transforms.Firing[int64], transforms.Output[int64]) error {
	return nil
}

func (timerHolder) OnWindowExpiration(context.Context, *transforms.Firing[int64], transforms.Output[int64]) error {
	return nil
}

func TestWatermarkHoldInsideThePipelineIsNamed(t *testing.T) {
	tenSeconds := model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}}
	for _, c := range []struct {
		what     string
		hold     func(numbers model.PCollection[int64]) model.PCollection[int64]
		chain    []string
		words    []string
		findings int
	}{
		{"a timer", func(numbers model.PCollection[int64]) model.PCollection[int64] {
			keyed := transforms.KeyBy(numbers, func(n int64) int64 { return n })
			return transforms.ParDoKeyed(keyed, transforms.KeyedDoFn[int64, int64, int64](timerHolder{state.NewProcessingTimer("remind")}), model.Name("Holder"))
		}, []string{"window Count", "timer Holder"}, []string{"Holder, remind", "key “42”, in key group ", "timestamp 00:00:04", "clock reaches 01:00:04"}, 1},
		{"a pane", func(numbers model.PCollection[int64]) model.PCollection[int64] {
			hours := transforms.Window(transforms.KeyBy(numbers, func(int64) int64 { return 7 }), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}, Timestamps: model.Earliest})
			return transforms.Values(transforms.CombinePerKey(hours, transforms.Sum[int64], model.Name("Hours")))
		}, []string{"window Count", "pane Hours"}, []string{"key “7”", "00:00:00 to 01:00:00"}, 0},
		{"a side input", func(numbers model.PCollection[int64]) model.PCollection[int64] {
			quiet := transforms.GenerateSequence(numbers.Pipeline(), source.Sequence{Unbounded: true, Count: 1, Per: time.Hour}, model.Name("Quiet"))
			days := model.WindowingStrategy{Windows: windowing.Fixed{Size: 24 * time.Hour}}
			side := transforms.AsIterable(transforms.Window(quiet, days))
			return transforms.MapWith(transforms.Window(numbers, tenSeconds), side, func(n int64, _ []int64) int64 { return n }, model.Name("Lookup"))
		}, []string{"window Count", "transform Lookup", "source Quiet", "split from 0"}, []string{"wait here for a side input"}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			numbers := transforms.GenerateSequence(&p, source.Sequence{Unbounded: true, Count: 10, Per: time.Second})
			counts := transforms.Window(transforms.KeyBy(c.hold(numbers), func(n int64) int64 { return n }), tenSeconds)
			transforms.CombinePerKey(counts, transforms.Counting[int64], model.Name("Count"))
			job := direct.Runner{Parallelism: 2, Logger: silentLogger}.Start(t.Context(), &p)
			time.Sleep(time.Minute + 500*time.Millisecond)
			r := job.Report()
			if got := heldBy(r, "Count"); !slices.Equal(got, c.chain) || len(r.Findings) != c.findings {
				t.Errorf("%s: Count waits for %q, want %q; the diagnostics are %+v", c.what, got, c.chain, r.Findings)
			}
			wantIn(t, c.what, fmt.Sprint(r.Holds), c.words...)
			job.Stop()
			<-job.Done()
		})
	}
}

// Whichever component hangs, the stop completes within its timeout, and the next job neither loses nor duplicates
// output.
func TestAStopEndsInTime(t *testing.T) {
	for trouble, waits := range map[faultapp.Fault]string{faultapp.HangingSink: "the commit of Ledger", faultapp.HangingCode: "Orders > Check: 2 of 2 tasks, 2 in a step"} {
		synctest.Test(t, func(t *testing.T) {
			world, r := faultapp.NewWorld(30), direct.Runner{Parallelism: 2, StopTimeout: 15 * time.Second, Logger: silentLogger}
			r.Checkpoints = direct.Checkpoints{Dir: "/state"}.On(vfs.NewMem())
			start := func() *shop {
				var p model.Pipeline
				world.BuildPipeline(&p, 0)
				return &shop{World: world, Job: r.Start(t.Context(), &p), t: t, log: newCapturingLogger()}
			}
			s := start()
			time.Sleep(25 * time.Second)
			world.Set(trouble)
			time.Sleep(time.Second)
			s.Stop()
			asked := time.Now()
			report, err := s.Wait()
			if took := time.Since(asked); !errors.Is(err, direct.ErrStopTimeout) || errors.Is(err, runners.ErrStopped) || took > 16*time.Second || report.State != runners.Failed {
				t.Fatalf("%s: %s after %v: %v", trouble, report.State, took, err)
			}
			wantIn(t, "the error", err.Error(), "-stop-timeout", waits, "resumes from checkpoint", "the input since 2000-01-01T00:00:2")
			time.Sleep(15 * time.Second) // wait for a pending commit's context to expire
			world.Set(faultapp.None)
			synctest.Wait()
			start().closes(0)
		})
	}
}

func TestUndeliveredStopHasNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{StopTimeout: 5 * time.Second, QuarantineAfter: 2, Restart: restart.FixedDelay{Delay: 3 * time.Second}}, 0)
		s.Set(faultapp.PoisonRecord)
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.StopWithSavepoint(ctx, "never", false); err != context.DeadlineExceeded {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		s.closes(1)
	})
}

func TestStopCallerGetsTheTimeoutError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{StopTimeout: 5 * time.Second}, 0)
		s.Set(faultapp.HangingCode)
		time.Sleep(time.Second)
		if _, err := s.StopWithSavepoint(t.Context(), "", false); !errors.Is(err, direct.ErrStopTimeout) {
			t.Error(err)
		}
	})
}

func TestIntentionalDelayProducesNoDiagnostic(t *testing.T) {
	every := func(p *model.Pipeline, d time.Duration) model.PCollection[int64] {
		return transforms.GenerateSequence(p, source.Sequence{Unbounded: true, Count: 1, Per: d})
	}
	for what, build := range map[string]func(p *model.Pipeline) model.PCollection[int64]{
		"a schedule": func(p *model.Pipeline) model.PCollection[int64] {
			transforms.ForEach(every(p, time.Second), func(int64) {})
			return every(p, 5*time.Minute)
		},
		"a rate limit": func(p *model.Pipeline) model.PCollection[int64] {
			few := transforms.Filter(every(p, time.Second), func(n int64) bool { return n < 2 })
			return transforms.LimitRate(few, 1, 6*time.Minute)
		},
		"async calls within their timeout": func(p *model.Pipeline) model.PCollection[int64] {
			return transforms.Async(every(p, 10*time.Second), transforms.Calls{AtOnce: 20, Timeout: time.Minute}, func(_ context.Context, n int64) (int64, error) {
				time.Sleep(45 * time.Second)
				return n, nil
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p model.Pipeline
			hours := transforms.Window(build(&p), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
			transforms.CombineGlobally(transforms.Map(hours, func(n int64) int { return int(n) }), transforms.Sum[int])
			job := direct.Runner{Parallelism: 2, Logger: silentLogger}.Start(t.Context(), &p)
			for i := 0; i < 400 && !t.Failed(); i++ {
				time.Sleep(time.Second)
				r := job.Report()
				if len(r.Findings) > 0 || slices.ContainsFunc(r.Sources[len(r.Sources)-1].Splits, func(s runners.SplitReport) bool { return s.Silent }) {
					t.Errorf("%s, after %d s: %+v %+v", what, i, r.Findings, r.Sources)
				}
			}
			job.Stop()
			<-job.Done()
		})
	}
}

func TestStopThatIsRejectedHasNoTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFaultAppJob(t, direct.Runner{StopTimeout: 5 * time.Second}, 0)
		if _, err := s.StopWithSavepoint(t.Context(), "no/name", false); err == nil {
			t.Fatal("the name was accepted")
		}
		time.Sleep(10 * time.Second)
		s.closes(0)
	})
}
