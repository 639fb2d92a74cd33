package s3_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// runOnNewMachine starts with an empty state directory and deduplicates the lines under p's "in/" into "out/". When the
// number of output lines reaches total, it cancels the job without a final checkpoint. The job has no restart strategy,
// so any error that reaches it fails the test.
func (p bucketDir) runOnNewMachine(t *testing.T, address string, restore bool, total int) {
	var pipeline model.Pipeline
	in := textio.Read(&pipeline, storeURL(address, p.dir+"/in/*"), textio.Options{Follow: &files.Follow{Every: time.Second}}, model.Name("In"))
	distinct := transforms.DeduplicateByProcessingTime(in, func(line string) string { return line }, time.Hour, model.Name("Distinct"))
	textio.Write(distinct, storeURL(address, p.dir+"/out/lines"), textio.WriteOptions{}, model.Name("Out"))
	o := millrace.Options{
		StateDir: t.TempDir(), CheckpointEvery: 200 * time.Millisecond, Parallelism: 2,
		CheckpointStorage: storeURL(address, p.dir+"/checkpoints"),
		Logger:            slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	if restore {
		o.Restore = o.CheckpointStorage
	}
	ctx, loseMachine := context.WithTimeout(t.Context(), 3*time.Minute)
	defer loseMachine()
	job, err := millrace.Start(ctx, &pipeline, o)
	check(t, err)
	for len(p.output(t)) < total {
		select {
		case <-job.Done():
			_, err := job.Wait()
			t.Fatalf("the job ended after %d of %d lines: %v", len(p.output(t)), total, err)
		case <-time.After(200 * time.Millisecond):
		}
	}
	loseMachine()
	<-job.Done()
}

// output returns the committed lines under "out/".
func (p bucketDir) output(t *testing.T) (lines []string) {
	for o, err := range p.List(t.Context(), "out/lines") {
		check(t, err)
		content, err := readAll(p.Open(t.Context(), o.Name))
		check(t, err)
		lines = append(lines, strings.Fields(content)...)
	}
	return lines
}

// failOver runs a job on three machines in turn. Each new input file repeats all earlier lines, so the output has
// duplicates unless the state was restored.
func failOver(t *testing.T, choose func(*http.Request) fault) {
	const perMachine = 20_000
	p := newBucketDir(t)
	proxy := startFaultProxy(t, choose)
	for machine := range 3 {
		total := (machine + 1) * perMachine
		p.put(t, fmt.Sprint("in/", machine), lines(0, total))
		p.runOnNewMachine(t, proxy, machine > 0, total)
		if got := p.output(t); !slices.Equal(parsed(t, got), upTo(total)) {
			t.Fatalf("machine %d: got %d lines, want each of %d once", machine, len(got), total)
		}
	}
}

func TestFailoverRestoresUploadedState(t *testing.T) {
	failOver(t, func(*http.Request) fault { return nil })
}

func TestFailoverUnderTransientFaults(t *testing.T) {
	var mu sync.Mutex
	requests, injected, failedLast := 0, 0, map[string]bool{}
	failOver(t, func(r *http.Request) fault {
		mu.Lock()
		defer mu.Unlock()
		// Never fail a retry, so that no operation exhausts its attempts.
		requests++
		request := r.Method + r.URL.String()
		if failedLast[request] = requests%7 == 0 && !failedLast[request]; !failedLast[request] {
			return nil
		}
		injected++
		return transientFaults[injected%len(transientFaults)].inject
	})
	mu.Lock()
	defer mu.Unlock()
	t.Logf("%d faults in %d requests", injected, requests)
}

// The SDK repeats the conditional write, which then fails on the object that its first attempt created.
func TestFailoverWhenTheResponseToAClaimIsLost(t *testing.T) {
	var seen sync.Map
	failOver(t, func(r *http.Request) fault {
		name := r.URL.Path + r.URL.Query().Get("name")
		if (r.Method == http.MethodPut || r.Method == http.MethodPost) && strings.Contains(name, "/claims/") {
			if _, repeated := seen.LoadOrStore(name, true); !repeated {
				return loseResponse
			}
		}
		return nil
	})
}
