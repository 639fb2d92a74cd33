//go:build bench && unix

package pipeline

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/status"
	"github.com/millrace/millrace/transforms"
)

// These benchmarks measure the cost of observing a job. The clients are in another process, so their CPU time is
// excluded.

var quietRunner = direct.Runner{Logger: slog.New(slog.DiscardHandler)}

func cpu() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func median(list []float64) float64 { return slices.Sorted(slices.Values(list))[len(list)/2] }

// A clientLoad describes the client load: the number of status page viewers, and the number of queries per second for keys
// less than Keys.
type clientLoad struct{ Viewers, Reads, Keys int }

// visit starts a status server for job and a client process that generates the load. The returned function stops both
// and returns the clients' statistics.
func (c clientLoad) visit(b *testing.B, job runners.Job) (leave func() string) {
	server, err := status.Listen("127.0.0.1:0", status.Access{})
	if err != nil {
		b.Fatal(err)
	}
	server.Serve(job)
	clients := exec.Command(os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkClients$", "-test.benchtime=1x")
	clients.Env = append(os.Environ(), fmt.Sprintf("MILLRACE_CROWD=%s %d %d %d", server.URL(), c.Viewers, c.Reads, c.Keys))
	stay, _ := clients.StdinPipe()
	said, _ := clients.StderrPipe()
	if err := clients.Start(); err != nil {
		b.Fatal(err)
	}
	return func() string {
		stay.Close()
		seen, _ := io.ReadAll(said)
		if err := clients.Wait(); err != nil {
			b.Errorf("the clients: %v: %s", err, seen)
		}
		server.Close()
		return string(seen)
	}
}

// BenchmarkClients is the entry point of the client process. The clients run until stdin is closed, and scrape the
// metrics every second.
func BenchmarkClients(b *testing.B) {
	var url string
	var c clientLoad
	if _, err := fmt.Sscan(os.Getenv("MILLRACE_CROWD"), &url, &c.Viewers, &c.Reads, &c.Keys); err != nil {
		b.Skip("runs only as a subprocess of the other benchmarks")
	}
	ctx, leave := context.WithCancel(b.Context())
	client := http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
	var clients sync.WaitGroup
	var failed atomic.Int64
	get := func(route string) {
		req, _ := http.NewRequestWithContext(ctx, "GET", url+route, nil)
		resp, err := client.Do(req)
		if err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
		if ctx.Err() == nil && (err != nil || resp.StatusCode != http.StatusOK) {
			failed.Add(1)
		}
	}
	steadily := func(every time.Duration, f func()) {
		clients.Go(func() {
			for next := time.Now(); ctx.Err() == nil; next = next.Add(every) {
				select {
				case <-time.After(time.Until(next)):
					f()
				case <-ctx.Done():
				}
			}
		})
	}
	for range c.Viewers {
		clients.Go(func() { get("events") })
	}
	steadily(time.Second, func() { get("metrics") })
	var mu sync.Mutex
	took, readers, begun := []time.Duration{0}, min(c.Reads, 16), time.Now()
	for range readers {
		steadily(time.Duration(readers)*time.Second/time.Duration(c.Reads), func() {
			asked := time.Now()
			get("tables/rows/" + strconv.Itoa(rand.N(c.Keys)))
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(asked))
		})
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
	leave()
	clients.Wait()
	slices.Sort(took)
	fmt.Fprintf(os.Stderr, "%.0f reads a second, median %v, 99 %% within %v, %d not OK", float64(len(took)-1)/time.Since(begun).Seconds(),
		took[len(took)/2].Round(time.Microsecond), took[len(took)*99/100].Round(time.Microsecond), failed.Load())
}

// BenchmarkQ5Watched runs Q5 three times per iteration: unobserved; with a published table, a viewer, metrics scraping
// and 20 queries per second; and unobserved again, to measure the noise.
func BenchmarkQ5Watched(b *testing.B) {
	run := func(watched bool) float64 {
		var p model.Pipeline
		top := mostBidAuctions(Generated(&p, 30_000_000))
		transforms.ForEach(top, func([]bidCount) {})
		if watched {
			queries.Publish(transforms.KeyBy(top, func([]bidCount) int { return 0 }), "rows")
		}
		before, job := cpu(), quietRunner.Start(b.Context(), &p)
		if watched {
			defer clientLoad{Viewers: 1, Reads: 20, Keys: 1}.visit(b, job)()
		}
		if _, err := job.Wait(); err != nil {
			b.Fatal(err)
		}
		return (cpu() - before).Seconds()
	}
	var watched, again []float64
	for b.Loop() {
		first, second, third := run(false), run(true), run(false)
		watched, again = append(watched, 2*second/(first+third)), append(again, third/first)
	}
	b.ReportMetric(median(watched), "watched/alone")
	b.ReportMetric(median(again), "alone/alone")
}

// BenchmarkAMillionRows queries a table of a million rows, of which 100,000 change each second. It logs the CPU cores
// that the process uses under each load.
func BenchmarkAMillionRows(b *testing.B) {
	const rows = 1_000_000
	var p model.Pipeline
	numbers := transforms.GenerateSequence(&p, source.Sequence{Unbounded: true, Count: 100_000, Per: time.Second, Start: time.Now().Add(-10 * time.Second)})
	table := queries.Publish(transforms.KeyBy(numbers, func(n int64) int64 { return n * 7919 % rows }), "rows")
	job := quietRunner.Start(b.Context(), &p)
	defer job.Wait()
	defer job.Stop()
	for r := job.Report(); len(r.Tables) == 0 || r.Tables[0].Rows < rows; r = job.Report() {
		time.Sleep(100 * time.Millisecond)
	}
	cores := func(f func()) float64 {
		before, begun := cpu(), time.Now()
		f()
		return (cpu() - before).Seconds() / time.Since(begun).Seconds()
	}
	rest := func() { time.Sleep(5 * time.Second) }
	for b.Loop() {
		b.Logf("without clients: %.3f cores", cores(rest))
		for _, c := range []clientLoad{{Viewers: 200}, {Reads: 10_000, Keys: rows}} {
			leave := c.visit(b, job)
			time.Sleep(time.Second)
			b.Logf("%+v: %.3f cores, %v behind; %s", c, cores(rest), time.Since(job.Report().Tables[0].Watermark.Time()).Round(time.Millisecond), leave())
		}
		for _, n := range []int{1, 100} {
			reads, begun := 0, time.Now()
			for ; time.Since(begun) < time.Second; reads++ {
				var err error
				if key := rand.Int64N(rows); n == 1 {
					_, _, err = table.Get(b.Context(), job, key)
				} else {
					_, err = table.From(b.Context(), job, key, n)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
			b.Logf("one goroutine, %d rows per read: %d reads per second", n, reads)
		}
	}
}
