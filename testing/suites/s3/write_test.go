package s3_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/transforms"
)

var kills = flag.Int("kills", 10, "how many processes are killed")

var keys = []string{"a", "A", "../b c+d", "", "\x00\xff", "é?#%", strings.Repeat("long", 100)}

// partitionedNumberSink returns a sink that partitions numbers into one directory per entry of keys.
func partitionedNumberSink(path string, opts textio.WriteOptions) sink.Sink[int64] {
	by := folders.By[int64]{{Name: "k", Key: func(n int64) string { return keys[int(n)%len(keys)] }}}
	return textio.SinkBy(path, by, func(n int64) string { return strconv.FormatInt(n, 10) }, opts)
}

func parsed(t testing.TB, lines []string) (list []int64) {
	for _, line := range lines {
		n, err := strconv.ParseInt(line, 10, 64)
		check(t, err)
		list = append(list, n)
	}
	slices.Sort(list)
	return list
}

func upTo(n int) (list []int64) {
	for i := range int64(n) {
		list = append(list, i)
	}
	return list
}

func TestEachLineOnce(t *testing.T) {
	newBucketDir(t)
	sinktest.Check(t, upTo(90), func(t testing.TB) sinktest.Place[int64] {
		p := newBucketDir(t)
		opts := textio.WriteOptions{MaxFileBytes: 1} // enough files that some committables need a list file
		return sinktest.Place[int64]{
			Sink: func() sink.Sink[int64] { return partitionedNumberSink(storeURL(address, p.dir+"/out"), opts) },
			Read: func() ([]int64, error) {
				lines, _ := p.read(t)
				return parsed(t, lines), nil
			},
		}
	}, sinktest.Zombies(), sinktest.Places(6))
}

// The file is uploaded in multiple parts, so the store has no checksum for it.
func TestALargeFileReplacesAnother(t *testing.T) {
	p := newBucketDir(t)
	check(t, p.Put(t.Context(), "out", strings.NewReader("old\n")))
	check(t, p.Put(t.Context(), "out-part-00001", strings.NewReader("old\n")))
	s, line := textio.Sink(storeURL(address, p.dir+"/out"), textio.WriteOptions{Shards: 1, Overwrite: true}), strings.Repeat("x", 1<<20)
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	check(t, err)
	defer w.Close()
	for range 40 {
		check(t, w.Write(t.Context(), &line, &model.Meta{}))
	}
	data, err := w.Prepare(t.Context())
	check(t, err)
	for range 2 {
		check(t, s.Commit(t.Context(), []sink.Committable{{Data: data}}))
	}
	if lines, hidden := p.read(t); !slices.Equal(lines, slices.Repeat([]string{line}, 40)) || hidden != nil {
		t.Errorf("there are %d lines, and the hidden files %q", len(lines), hidden)
	}
}

func wantAdvice(t *testing.T, err error, advice string) {
	t.Helper()
	if t.Log(err); err == nil || !strings.Contains(err.Error(), advice) {
		t.Errorf("want the advice %q", advice)
	}
}

// Each case runs in its own process, because the Azure driver reads its credentials only once.
func TestErrorsGiveARemedy(t *testing.T) {
	p := newBucketDir(t)
	for _, tt := range []struct{ name, scheme, variable, dir, advice string }{
		{"no write permission", "s3", "AWS_ACCESS_KEY_ID=reader", p.dir, "check the permissions"},
		{"an unknown user", "s3", "AWS_ACCESS_KEY_ID=nobody", p.dir, "check the credentials"},
		{"a wrong secret", "s3", "AWS_SECRET_ACCESS_KEY=wrong", p.dir, "check the credentials"},
		// Azurite reports a wrong signature as AuthorizationFailure.
		{"a wrong key", "azblob", "AZURE_STORAGE_KEY=d3Jvbmc=", p.dir, "access denied"},
		{"no such bucket", tested.scheme, "", "misspelt", "check that the bucket exists"},
	} {
		if tt.scheme != tested.scheme {
			continue
		}
		t.Run(tt.name, func(t *testing.T) {
			process := exec.CommandContext(t.Context(), os.Args[0])
			process.Env = append(os.Environ(), childPath+"="+storeURL(address, tt.dir+"/out"), childCount+"=1", tt.variable)
			log, err := process.CombinedOutput()
			if err != nil {
				err = fmt.Errorf("%w: %s", err, log)
			}
			wantAdvice(t, err, tt.advice)
		})
	}
}

// The test drops the connection at each request of a commit in turn. The server executes that request, but the response
// is lost.
func TestACommitOverALostConnection(t *testing.T) {
	p := newBucketDir(t)
	var left atomic.Int64 // the number of requests until the connection is dropped
	left.Store(1000)
	proxy := startFaultProxy(t, func(*http.Request) fault {
		switch n := left.Add(-1); {
		case n > 0:
			return nil
		case n == 0:
			return loseResponse
		}
		return loseRequest
	})
	s := partitionedNumberSink(storeURL(proxy, p.dir+"/out"), textio.WriteOptions{})
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	check(t, err)
	defer w.Close()
	for n, lost := int64(0), true; lost; n++ {
		check(t, w.Write(t.Context(), &n, &model.Meta{}))
		data, err := w.Prepare(t.Context())
		check(t, err)
		left.Store(n + 1)
		err = s.Commit(t.Context(), []sink.Committable{{Data: data}})
		if lost = err != nil; lost || n == 0 {
			wantAdvice(t, err, "check the network")
		}
		left.Store(1000)
		check(t, s.Commit(t.Context(), []sink.Committable{{Data: data}}))
		if lines, hidden := p.read(t); !slices.Equal(parsed(t, lines), upTo(int(n)+1)) || hidden != nil {
			t.Fatalf("after a loss at request %d, there are the lines %q and the hidden files %q", n+1, lines, hidden)
		}
	}
}

const (
	childPath, childCount = "MILLRACE_TEST_S3_PATH", "MILLRACE_TEST_S3_COUNT"
	perSecond             = 1000
)

func child(path string) {
	count, _ := strconv.ParseInt(os.Getenv(childCount), 10, 64)
	millrace.Program{Flags: flag.NewFlagSet("child", flag.ExitOnError), Build: func(p *model.Pipeline) error {
		all := transforms.GenerateSequence(p, source.Sequence{To: count, Count: perSecond, Per: time.Second})
		transforms.Write(all, partitionedNumberSink(path, textio.WriteOptions{}))
		return nil
	}}.Main()
}

func TestKilled(t *testing.T) {
	p, state, count := newBucketDir(t), t.TempDir(), *kills*perSecond
	killed, leftovers := 0, 0
	for {
		var log bytes.Buffer
		process := exec.CommandContext(t.Context(), os.Args[0], "-state-dir", state, "-checkpoint-every", "50ms", "-parallelism", fmt.Sprint(1+killed%3))
		process.Env = append(os.Environ(), childPath+"="+storeURL(address, p.dir+"/out"), fmt.Sprint(childCount, "=", count))
		process.Stdout, process.Stderr = io.Discard, &log
		check(t, process.Start())
		if killed < *kills {
			defer time.AfterFunc(200*time.Millisecond+rand.N(700*time.Millisecond), func() { process.Process.Kill() }).Stop()
		}
		err := process.Wait()
		if err == nil {
			break
		}
		if process.ProcessState.Exited() || strings.Contains(log.String(), "no longer there") {
			t.Fatalf("%v:\n%s", err, &log)
		}
		killed++
		for range p.List(t.Context(), ".") {
			leftovers++
		}
	}
	lines, hidden := p.read(t)
	if !slices.Equal(parsed(t, lines), upTo(count)) || hidden != nil || leftovers == 0 {
		t.Errorf("there are %d lines for %d numbers, and the hidden files %q", len(lines), count, hidden)
	}
	t.Logf("%d kills left %d hidden files", killed, leftovers)
}
