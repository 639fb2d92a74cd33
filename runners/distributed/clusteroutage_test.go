package distributed_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// A serverFile is the path of a file with the address of a server, through which a worker process finds it.
type serverFile string

func (f serverFile) ping(ctx context.Context) error {
	address, err := os.ReadFile(string(f))
	if err != nil {
		return err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", string(address))
	if err != nil {
		return err
	}
	return conn.Close()
}

// listen starts the server, at its former address if it has one.
func (f serverFile) listen(t *testing.T) net.Listener {
	address, err := os.ReadFile(string(f))
	if err != nil {
		address = []byte(freeAddress(t))
		if err := os.WriteFile(string(f), address, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", string(address))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	return l
}

type remoteSink struct {
	sink.Sink[string]
	server serverFile
}

func (s remoteSink) Commit(ctx context.Context, prepared []sink.Committable) error {
	if err := s.server.ping(ctx); err != nil {
		return err
	}
	return s.Sink.Commit(ctx, prepared)
}

type remoteSource struct {
	source.Sequence
	server serverFile
}

func (s remoteSource) Open(ctx context.Context, split source.Split) (source.Reader[int64], error) {
	reader, err := s.Sequence.Open(ctx, split)
	return remoteReader{reader, s.server}, err
}

type remoteReader struct {
	source.Reader[int64]
	server serverFile
}

func (r remoteReader) Read(ctx context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if err := r.server.ping(ctx); err != nil {
		return source.Status{}, err
	}
	return r.Reader.Read(ctx, most, emit)
}

func (r remoteReader) AdvanceProcessingTime(now model.Timestamp) {
	r.Reader.(interface{ AdvanceProcessingTime(model.Timestamp) }).AdvanceProcessingTime(now)
}

const outagesStory = "outages"

// outagesPipeline has the results of the story "sums".
func outagesPipeline(folder string, began time.Time) *model.Pipeline {
	var p model.Pipeline
	sequence := source.Sequence{Unbounded: true, Count: perSecond, Per: time.Second, Start: began}
	numbers := transforms.Read[int64](&p, remoteSource{sequence, serverFile(filepath.Join(folder, "Input"))}, model.Name("Input"))
	byDigit := transforms.Map(numbers, func(n int64) model.KV[int64, int64] { return model.KVOf(n%10, n) })
	files := textio.Sink(filepath.Join(folder, "out", "results"), textio.WriteOptions{})
	output := remoteSink{files, serverFile(filepath.Join(folder, "Output"))}
	transforms.Write[string](sums(byDigit, model.TimestampOf(began)), output, model.Name("Output"))
	return &p
}

// The worker is another process, so the report has only what Flink passes on.
func TestClusterNamesAnOutageAndContinues(t *testing.T) {
	c := requireFlinkCluster(t)
	folder := t.TempDir()
	began := time.Now().UTC().Truncate(time.Second)
	servers := map[string]net.Listener{}
	for _, name := range []string{"Output", "Input"} {
		servers[name] = serverFile(filepath.Join(folder, name)).listen(t)
	}

	r, _ := loggedRunner(t)
	r.Flink = c.rest
	r.Workers = freeAddress(t)
	r.KeyGroups = 0 // as in the worker
	startWorker(t, r.Workers, outagesStory, folder, began)
	job, _ := startJob(t, r, outagesPipeline(folder, began))
	got := newResults(filepath.Join(folder, "out"))
	waitUpTo(t, 4*time.Minute, job, "output", func() bool { return got.newest(t) >= 0 })

	isReported := func(name string) bool {
		return slices.ContainsFunc(job.Report().Findings, func(f runners.Diagnostic) bool {
			return f.Kind == runners.ServerUnavailable && f.Subject == name && strings.Contains(f.Why, "connection refused")
		})
	}
	servers["Output"].Close()
	waitFor(t, job, "the outage of the sink", func() bool { return isReported("Output") })
	serverFile(filepath.Join(folder, "Output")).listen(t)
	waitFor(t, job, "the end of that outage", func() bool { return !isReported("Output") })
	if restarts := job.Report().Restart.Restarts; restarts > 0 {
		t.Errorf("the failed commits have caused %d restarts", restarts)
	}

	servers["Input"].Close()
	waitFor(t, job, "the outage of the source", func() bool { return isReported("Input") })
	serverFile(filepath.Join(folder, "Input")).listen(t)

	until := int(time.Since(began)/time.Second) + 2
	waitUpTo(t, 4*time.Minute, job, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	got.check(t, "sums", until)
}

func TestClusterKeepsOneOfTwoSimultaneousJobs(t *testing.T) {
	c := requireFlinkCluster(t)
	folder := t.TempDir()
	began := time.Now().UTC().Truncate(time.Second)
	r, _ := loggedRunner(t)
	r.Flink = c.rest
	c.cancels(t, r.Name)

	ended := make(chan error, 2)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 2 {
		go func() {
			_, err := r.Run(ctx, pipeline("sums", folder, began))
			ended <- err
		}()
	}
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "at the same time") {
			t.Errorf("one command has ended with %v", err)
		}
	case <-time.After(4 * time.Minute):
		t.Fatal("both commands are still running")
	}

	got := newResults(folder)
	until := int(time.Since(began)/time.Second) + 2
	waitUpTo(t, 4*time.Minute, nil, "all results until now", func() bool { return len(got.upTo(t, until)) >= 10*until })
	got.check(t, "sums", until)
	if jobs := c.jobs(t, r.Name); len(jobs) != 1 {
		t.Errorf("Flink runs the jobs %v", jobs)
	}
	cancel()
	<-ended
}
