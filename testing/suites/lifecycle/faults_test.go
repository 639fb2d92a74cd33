package lifecycle_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/testutil/browser"
	"github.com/millrace/millrace/internal/testutil/faultapp"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file injects faults in real time, and observes them through the flags and HTTP routes that a user would use. The
// tests in runners/direct inject the same faults with a fake clock.

var runFaultScenarios = flag.Bool("night", false, "run the test that injects a series of operational faults; takes three minutes")

// service is the faultapp application, run as a command-line program.
type service struct {
	*faultapp.World
	t        *testing.T
	dir, url string
	code     chan int

	mu  sync.Mutex
	log strings.Builder
}

func (s *service) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(b)
}

// logged returns the last match of pattern in the log.
func (s *service) logged(pattern string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := regexp.MustCompile(pattern).FindAllString(s.log.String(), -1)
	return append([]string{""}, all...)[len(all)]
}

func (s *service) start(idleAfter time.Duration, args ...string) {
	before := s.logged(`http://[0-9.:]+/`)
	program := millrace.Program{Flags: flag.NewFlagSet("shop", flag.ContinueOnError), Build: func(p *model.Pipeline) error {
		s.BuildPipeline(p, idleAfter)
		return nil
	}}
	args = append([]string{"-state-dir", s.dir, "-status", "127.0.0.1:0", "-parallelism", "2", "-stop-timeout", "20s"}, args...)
	s.code = make(chan int, 1)
	go func() { s.code <- program.Run(args, io.Discard, s) }()
	s.within(time.Minute, "the status is served", func() bool { s.url = s.logged(`http://[0-9.:]+/`); return s.url != before })
	s.within(3*time.Minute, "it is ready", func() bool { code, _ := s.get("readyz"); return code == http.StatusOK })
}

// stop stops the job in the same way as the "millrace stop" command.
func (s *service) stop() {
	if _, err := control.SendRequest(s.dir, control.Request{Stop: true}); err != nil {
		s.t.Log("millrace stop:", err)
	}
	<-s.code
}

func (s *service) get(route string) (code int, body string) {
	resp, err := http.Get(s.url + route)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b)
}

func (s *service) report() (r runners.Report) {
	if _, body := s.get("report"); json.Unmarshal([]byte(body), &r) != nil {
		s.t.Fatal(body)
	}
	return r
}

func (s *service) within(limit time.Duration, what string, is func() bool) {
	s.t.Helper()
	for begun := time.Now(); !is(); time.Sleep(250 * time.Millisecond) {
		if time.Since(begun) > limit {
			s.t.Fatalf("not within %v: %s\n%s", limit, what, s.logged(`(?s).{0,1000}$`))
		}
	}
}

// oneBrowser serializes the use of Chromium.
var oneBrowser sync.Mutex

// looks opens the status page and waits for the given text. It takes screenshots if MILLRACE_PICTURES is set.
func (s *service) looks(name, text string) {
	oneBrowser.Lock()
	defer oneBrowser.Unlock()
	s.t.Run("page", func(t *testing.T) {
		b := browser.Open(t)
		b.Navigate(s.url)
		b.WaitForText(text)
		for _, view := range []struct {
			width  int
			scheme string
		}{{1600, "light"}, {400, "dark"}} {
			if dir := os.Getenv("MILLRACE_PICTURES"); dir != "" {
				b.Screenshot(filepath.Join(dir, fmt.Sprintf("night-%s-%d.png", strings.ReplaceAll(name, " ", "-"), view.width)), view.width, view.scheme)
			}
		}
		if errs := b.Errors(); len(errs) > 0 {
			t.Error(errs)
		}
	})
}

// smallDisk mounts a small file system. It returns a state directory on it, and the path of a file with which to fill
// it.
func smallDisk(t *testing.T) (dir, filler string) {
	disk := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", disk).CombinedOutput(); err != nil {
		t.Skipf("simulating a full disk requires Linux and root privileges: sudo .ci/soak diagnostics (%s)", strings.TrimSpace(string(out)))
	}
	t.Cleanup(func() { _ = exec.Command("umount", "-l", disk).Run() })
	return filepath.Join(disk, "state"), filepath.Join(disk, "filler")
}

const fullDisk faultapp.Fault = "full disk"

var faultScenarios = []struct {
	trouble faultapp.Fault
	kind    runners.DiagnosticKind
	logged  string // a pattern
	remedy  string
	mend    func(s *service) // applies the remedy; nil if the fault clears by itself
	missing int
}{
	{faultapp.SlowSink, runners.FallsBehind, `msg="The job falls behind[^"]*"`, "-parallelism 16", func(s *service) { s.stop(); s.start(0, "-parallelism", "16") }, 0},
	{faultapp.HangingSink, runners.CommitHangs, `msg="a sink's commit is slow" sink=\w+`, "the sink answers again", nil, 0},
	{faultapp.SilentPartition, runners.WatermarkStalled, `msg="Revenue is stalled[^"]*"`, "IdleAfter", func(s *service) { s.stop(); s.start(10 * time.Second) }, 0},
	{faultapp.QuietTopic, runners.WatermarkStalled, `msg="Revenue is stalled[^"]*"`, "orders come again", nil, 0},
	{faultapp.HotKey, runners.HotKeyFound, `msg="one key has a large share[^"]*" key=\w+`, "the crawler is shut out", nil, 0},
	{fullDisk, runners.RunFails, `msg="the job failed;[^\n]*no space left on device`, "rm filler", nil, 0},
	{faultapp.PoisonRecord, runners.RunFails, `msg="the job failed;[^\n]*divide by zero`, "-quarantine-after 3", func(s *service) { s.stop(); s.start(0, "-quarantine-after", "3") }, 1},
	{faultapp.LateFlood, runners.ElementsDropped, `msg="elements were dropped as too late"`, "the producer's clock is set", nil, 0},
	{faultapp.HangingService, runners.CallHangs, `msg="Results are blocked: the service[^"]*"`, "the service answers again", nil, 0},
}

func TestSequenceOfFaults(t *testing.T) {
	if !*runFaultScenarios {
		t.Skip("it takes three minutes: .ci/soak diagnostics")
	}
	t.Run("busy", func(t *testing.T) {
		t.Parallel()
		s := &service{World: faultapp.NewWorld(9000), t: t, dir: t.TempDir()}
		s.start(0)
		time.Sleep(100 * time.Second)
		s.looks("busy", "Healthy")
		s.closes(0)
	})
	for _, c := range faultScenarios {
		t.Run(string(c.trouble), func(t *testing.T) {
			t.Parallel()
			s, filler := &service{World: faultapp.NewWorld(30), t: t, dir: t.TempDir()}, ""
			if c.trouble == fullDisk {
				s.dir, filler = smallDisk(t)
			}
			s.start(0)
			time.Sleep(25 * time.Second)
			if s.Set(c.trouble); filler != "" && os.WriteFile(filler, make([]byte, 17<<20), 0o600) == nil {
				t.Fatal("the disk is not full")
			}
			found := s.tells(c.kind, c.logged)
			s.looks(string(c.trouble), found.What[len(found.What)/2:])

			begun := time.Now()
			if err := os.Remove(filler); err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
			if c.mend == nil {
				s.Set(faultapp.None)
			} else {
				c.mend(s)
			}
			s.within(2*time.Minute, "it is mended", func() bool {
				r := s.report()
				flows := len(r.Commits) > 0 && r.Commits[0].Complete.Time().After(begun)
				return flows && !slices.ContainsFunc(r.Findings, func(f runners.Diagnostic) bool { return f.Kind == c.kind && f.Severity == found.Severity })
			})
			t.Logf("recovered after the remedy (%s) in %v", c.remedy, time.Since(begun).Round(time.Second))
			s.closes(c.missing)
		})
	}
}

// tells waits until the report, the metrics and the log all show a newly injected fault.
func (s *service) tells(kind runners.DiagnosticKind, logged string) (found runners.Diagnostic) {
	begun, told := time.Now(), map[string]bool{}
	note := func(where, what string) {
		if what != "" && !told[where] {
			told[where] = true
			s.t.Logf("%-7s after %2.0f s: %.150s", where, time.Since(begun).Seconds(), what)
		}
	}
	alarming := regexp.MustCompile(`(?m)^millrace_findings\{kind="` + string(kind) + `".*\} 1$`)
	s.within(time.Minute, "all tell of it", func() bool {
		for _, f := range s.report().Findings {
			if f.Kind == kind {
				found = f
			}
		}
		_, metrics := s.get("metrics")
		note("page", found.What)
		note("metrics", alarming.FindString(metrics))
		note("log", s.logged(logged))
		return len(told) == 3
	})
	if code, body := s.get("healthz"); code != http.StatusOK {
		s.t.Errorf("a restart would not fix this fault, but /healthz returned %d: %s", code, body)
	}
	return found
}

// closes lets the job read the remaining input, checks that each order is committed exactly once, and stops the job.
func (s *service) closes(missing int) {
	s.Set(faultapp.QuietTopic)
	s.within(2*time.Minute, "each order is committed once", func() bool { return s.Check(missing) == nil })
	s.stop()
}
