package checkpoint

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/sinkcontract/pending"
	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces GC frequency
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

func mustOpen(t testing.TB, fs vfs.FS) *Store {
	t.Helper()
	s, err := openOn(fs)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The store matches a reference map for arbitrary changes, regardless of how they are split across calls, tables and
// checkpoints.
func TestStateMatchesAppliedChanges(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewMem()
		s, err := openOn(fs)
		if err != nil {
			t.Fatal(err)
		}
		s.flushThreshold = rapid.SampledFrom([]int{1, 200, 1000, maxPendingBytes}).Draw(t, "full")
		want, durable := state{}, state{}
		key := rapid.StringMatching(`[a-c]{1,3}`)
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "do") {
			default:
				var c changes
				for range rapid.IntRange(0, 2).Draw(t, "drops") {
					c.drops = append(c.drops, [2]string{key.Draw(t, "start"), key.Draw(t, "end")})
				}
				c.deleted = rapid.SliceOfN(key, 0, 3).Draw(t, "gone")
				for range rapid.IntRange(0, 5).Draw(t, "puts") {
					c.puts = append(c.puts, [2]string{key.Draw(t, "key"), rapid.StringMatching(`[xy]{0,2}`).Draw(t, "value")})
				}
				want.apply(c)
				if err := s.Apply(c); err != nil {
					t.Fatal(err)
				}
				continue
			case 0:
				start, end := key.Draw(t, "from"), key.Draw(t, "to")
				within := maps.Clone(want)
				maps.DeleteFunc(within, func(k, _ string) bool { return k < start || k >= end })
				got := state{}
				seq, failed := s.Scan([]byte(start), []byte(end))
				for k, v := range seq {
					got[string(k)] = string(v)
				}
				if err := failed(); err != nil || !maps.Equal(got, within) {
					t.Fatalf("from %q to %q: got %v, want %v: %v", start, end, got, within, err)
				}
			case 1, 2:
				if err := s.Commit(&Manifest{ID: s.NextID()}); err != nil {
					t.Fatal(err)
				}
				durable = maps.Clone(want)
			case 3:
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				full := s.flushThreshold
				if s, err = openOn(fs); err != nil {
					t.Fatal(err)
				}
				s.flushThreshold, want = full, maps.Clone(durable)
			}
			seq, failed := s.Scan(nil, nil)
			got := state{}
			for k, v := range seq {
				got[string(k)] = string(v)
			}
			if err := failed(); err != nil || !maps.Equal(got, want) {
				t.Fatalf("got %v, want %v: %v", got, want, err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// fullManifest returns a manifest with every field set.
func fullManifest() *Manifest {
	return &Manifest{
		Format: oldestFormat, ID: 42, Savepoint: "before-2.0", Created: time.Date(2024, 2, 29, 12, 0, 0, 5, time.UTC),
		Transforms: []Transform{
			{Name: "read", Kind: "Read", Site: "main.go:7", ExpiredUntil: model.MinTimestamp},
			{Name: "count", Kind: "Count", Windows: "fixed(1m0s)", Site: "main.go:9", ExpiredUntil: model.MinTimestamp},
		},
		KeyGroups: 128,
		Cells:     []Cell{{1, "count/sums", []string{"record{a int32}", "record{a int64}"}}, {2, "count/closed", nil}},
		Stages:    []Stage{{"count", 1709208000000000, model.MinTimestamp, model.MaxTimestamp, nil, nil, nil, nil, nil}},
		Sources: []Source{
			{"read", []source.Split{{ID: "a.log", Position: []byte{0, 255}, Size: 9}, {ID: "b\xff.log"}}, nil, 0, nil, time.Time{}},
			{"empty", []source.Split{}, nil, 0, nil, time.Time{}},
		},
		Sinks: []Sink{{"write", []pending.Output{
			{Shard: sink.Shard{Index: 1, Of: 2, Resumed: true}, Data: []byte("tmp-1")},
			{Shard: sink.Shard{Of: 2}, Data: []byte{}},
			{Shard: sink.Shard{Of: 2}},
		}}},
		Finished: true,
		Files:    []File{{"000004.sst", 851, ""}, {"MANIFEST-000001", 85, "b98d"}},
	}
}

// The golden file defines the format. If this test fails, existing state directories are no longer readable, and Format
// must be incremented.
func TestManifestFormatIsStable(t *testing.T) {
	b, err := fullManifest().encode()
	if err != nil {
		t.Fatal(err)
	}
	golden := filepath.Join("testdata", "manifest.json")
	if os.Getenv("REWRITE") != "" {
		if err := os.WriteFile(golden, b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(b)); diff != "" {
		t.Error(diff)
	}
	got, err := decodeManifest(want)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(fullManifest(), got); diff != "" {
		t.Error(diff)
	}
}

// These fields were added after the format was defined: source and sink descriptions, finished splits, parts of
// windowing strategies, task watermarks, split assignments and in-flight elements. They are omitted if empty, so that
// older manifests are unchanged.
func TestManifestKeepsFieldsAddedAfterItsFormat(t *testing.T) {
	want := fullManifest()
	want.Transforms[0].Description = "/in\xff/*.log"
	want.Transforms[1].Marks, want.Transforms[1].Inputs = []string{"transform count", "function main.cityOf"}, []int{0}
	want.Sources[0].Listed = time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	want.Transforms[1].Trigger, want.Transforms[1].Lateness, want.Transforms[1].ExpiredUntil = "count(2)", time.Hour, 1709208000000000
	want.Sources[0].Ended = []string{"c.log", "d\xff.log"}
	want.Sources[0].Tasks, want.Sources[0].Of = []int{1, 0}, 2
	want.Stages[0].Tasks, want.Stages[0].Waiting = []model.Timestamp{1709208000000000, model.MaxTimestamp}, []string{"ask/waiting"}
	b, err := want.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeManifest(b)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestARecoveredManifestIsTheOneCommitted(t *testing.T) {
	fs := vfs.NewMem()
	s, err := Open(fs, stateDir, Options{KeyGroups: 128, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	if s.Recovered() != nil {
		t.Errorf("a new directory has %v", s.Recovered())
	}
	m := fullManifest()
	m.Format = Format
	if err := errors.Join(s.Commit(m), s.Close()); err != nil {
		t.Fatal(err)
	}
	s, err = Open(fs, stateDir, Options{KeyGroups: 128, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	got := *s.Recovered()
	if got.Files = m.Files; cmp.Diff(m, &got) != "" {
		t.Error(cmp.Diff(m, &got))
	}
}

func TestEveryCheckpointHasTheNewestFormat(t *testing.T) {
	fs := vfs.NewMem()
	s := mustOpen(t, fs)
	if err := errors.Join(s.Commit(&Manifest{ID: s.NextID()}), s.Close()); err != nil {
		t.Fatal(err)
	}
	if got, want := mustOpen(t, fs).Recovered().Format, Formats[len(Formats)-1].Number; got != want {
		t.Errorf("the format is %d, want %d", got, want)
	}
}

func TestACheckpointKeepsAPartialAdvance(t *testing.T) {
	fs := vfs.NewMem()
	for _, midway := range [][]PartialAdvance{{{First: 64, Fired: 70, End: 128, At: -5}}, nil} {
		s := mustOpen(t, fs)
		if err := errors.Join(s.Commit(&Manifest{ID: s.NextID(), Stages: []Stage{{Midway: midway}}}), s.Close()); err != nil {
			t.Fatal(err)
		}
		s = mustOpen(t, fs)
		if m := s.Recovered(); !slices.Equal(m.Stages[0].Midway, midway) {
			t.Errorf("got %v, want %v", m.Stages[0].Midway, midway)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestACheckpointRecordsADrain(t *testing.T) {
	fs := vfs.NewMem()
	for _, draining := range []bool{false, true, false} {
		s := mustOpen(t, fs)
		if err := errors.Join(s.Commit(&Manifest{ID: s.NextID(), Draining: draining}), s.Close()); err != nil {
			t.Fatal(err)
		}
		s = mustOpen(t, fs)
		if m := s.Recovered(); m.Draining != draining {
			t.Errorf("draining %t: recovered %t", draining, m.Draining)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRetentionKeepsSavepoints(t *testing.T) {
	fs := vfs.NewMem()
	s, err := Open(fs, stateDir, Options{KeyGroups: 8, Retain: 3, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	for id := uint64(1); id <= 9; id++ {
		m := &Manifest{ID: id}
		if id%4 == 0 {
			m.Savepoint = fmt.Sprint("v", id)
		}
		c := changes{puts: [][2]string{{"key", fmt.Sprint(id)}}}
		if err := errors.Join(s.Apply(c), s.Commit(m)); err != nil {
			t.Fatal(err)
		}
	}
	names := listCheckpoints(fs)
	want := []string{"000000000004-v4", "000000000006", "000000000007", "000000000008-v8", "000000000009"}
	if !slices.Equal(names, want) {
		t.Errorf("got checkpoints %v, want %v", names, want)
	}
	st := s.Stats()
	if st.Checkpoints != 5 || st.Bytes == 0 || st.Pending != 0 {
		t.Errorf("stats are %+v", st)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	// A job can resume directly from a savepoint.
	for _, n := range names {
		if n != "000000000004-v4" {
			if err := fs.RemoveAll(path.Join(stateDir, checkpointsDirName, n)); err != nil {
				t.Fatal(err)
			}
		}
	}
	s = mustOpen(t, fs)
	defer s.Close()
	if got, err := read(s); err != nil || got["key"] != "4" || s.Recovered().Savepoint != "v4" {
		t.Errorf("the savepoint holds %v: %v", got, err)
	}
}

func TestInvalidCheckpoints(t *testing.T) {
	s := mustOpen(t, vfs.NewMem())
	if err := s.Commit(&Manifest{ID: 5}); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		m    Manifest
		want string
	}{
		{Manifest{ID: 5}, "checkpoint 5: checkpoint ID 5 is or may already be in use; use NextID"},
		{Manifest{ID: 6, Savepoint: "../x"}, `the savepoint name "../x" must have only letters`},
		{Manifest{ID: 6, Savepoint: "a.tmp"}, `"a.tmp" ends in a suffix reserved`},
		{Manifest{ID: 6, KeyGroups: 9}, "the number of key groups has changed: the manifest has 9, but the directory has 8"},
	} {
		if err := s.Commit(&test.m); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Commit(&Manifest{ID: 6}), s.Apply(changes{})); err == nil || !strings.Contains(err.Error(), "the store is closed") {
		t.Errorf("got %v", err)
	}
	if _, err := Open(vfs.NewMem(), stateDir, Options{}); err == nil {
		t.Error("opened without key groups")
	}
}

// Uncommitted changes are discarded, and a scan sees a consistent snapshot.
func TestAScanSeesOneState(t *testing.T) {
	s := mustOpen(t, vfs.NewMem())
	defer s.Close()
	if err := s.Apply(changes{puts: [][2]string{{"a", "1"}, {"b", "1"}, {"c", "1"}}}); err != nil {
		t.Fatal(err)
	}
	var got []string
	seq, failed := s.Scan(nil, nil)
	for k, v := range seq {
		got = append(got, string(k)+string(v))
		c := changes{drops: [][2]string{{"b", "z"}}, puts: [][2]string{{"a", "2"}}}
		if err := errors.Join(s.Apply(c), s.Commit(&Manifest{ID: s.NextID()})); err != nil {
			t.Fatal(err)
		}
	}
	if err := failed(); err != nil || !slices.Equal(got, []string{"a1", "b1", "c1"}) {
		t.Errorf("got %v: %v", got, err)
	}
}

// Pebble creates a checkpoint with an empty manifest if nothing has changed since the database was opened.
func TestCheckpointsWithoutChanges(t *testing.T) {
	fs := withCheckpoints(t, 1)
	for range 4 {
		s := mustOpen(t, fs)
		for range 2 {
			if err := s.Commit(&Manifest{ID: s.NextID()}); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := read(s); err != nil || len(got) != 2 || got["key"] != "1" {
			t.Fatalf("got %v: %v", got, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The tables of many small checkpoints are compacted without losing data.
func TestManyCheckpoints(t *testing.T) {
	fs := vfs.NewMem()
	s, err := Open(fs, stateDir, Options{KeyGroups: 8, Logger: quiet, Synchronous: true})
	if err != nil {
		t.Fatal(err)
	}
	want, r := state{}, rand.New(rand.NewPCG(3, 3))
	for id := uint64(1); id <= 60; id++ {
		c := randomChanges(r)
		want.apply(c)
		if err := errors.Join(s.Apply(c), s.Commit(&Manifest{ID: id})); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, fs)
	defer s.Close()
	if got, err := read(s); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
	tables := 0
	for _, f := range s.Recovered().Files {
		if isImmutableFile(f.Name) {
			tables++
		}
	}
	if tables > 20 {
		t.Errorf("60 checkpoints are in %d tables", tables)
	}
}

// holdDirectoryEnv is the environment variable that names a state directory to lock. The next test sets it when it runs
// this test binary as a child process.
const holdDirectoryEnv = "MILLRACE_HOLD"

func TestMain(m *testing.M) {
	if dir := os.Getenv(holdDirectoryEnv); dir != "" {
		if err := holdDirectoryOpen(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0) // exit without closing the store
	}
	os.Exit(m.Run())
}

// holdDirectoryOpen keeps dir open until it reads a line from standard input.
func holdDirectoryOpen(dir string) error {
	s, err := Open(vfs.Default, dir, Options{KeyGroups: 8, Logger: quiet})
	if err != nil {
		return err
	}
	if err := s.Commit(&Manifest{ID: 1}); err != nil {
		return err
	}
	fmt.Println("holding")
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
	return nil
}

func TestStateDirectoryIsExclusive(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	holder := exec.Command(os.Args[0])
	holder.Env = append(os.Environ(), holdDirectoryEnv+"="+dir)
	in, err := holder.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "holding\n" {
		t.Fatalf("the child process printed %q: %v", line, err)
	}
	_, err = Open(vfs.Default, dir, Options{KeyGroups: 8, Logger: quiet})
	if want := fmt.Sprintf("state directory %s: the directory is in use by process %d on ", dir, holder.Process.Pid); !errors.Is(err, ErrLocked) || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
	_ = in.Close() // makes the child process exit soon
	s, err := Open(vfs.Default, dir, Options{KeyGroups: 8, Logger: quiet, Wait: time.Minute})
	if werr := holder.Wait(); werr != nil {
		t.Fatal(werr)
	}
	if err != nil {
		t.Fatal(err)
	}
	if s.Recovered() == nil || s.Recovered().ID != 1 {
		t.Errorf("recovered %v", s.Recovered())
	}
	// The same process cannot open the directory twice either.
	if _, err := Open(vfs.Default, dir, Options{KeyGroups: 8, Logger: quiet}); !errors.Is(err, ErrLocked) {
		t.Errorf("got %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, err = Open(vfs.Default, dir, Options{KeyGroups: 8, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestForeignDirectoryIsNotModified(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "thesis.txt"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	_, err := Open(vfs.Default, dir, Options{KeyGroups: 8, Logger: quiet})
	if !errors.Is(err, ErrNotStateDirectory) || !strings.Contains(err.Error(), "thesis.txt") {
		t.Errorf("got %v", err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("unexpected directory entries: %v", left)
	}
}

func TestAStoredLastWatermarkIsRead(t *testing.T) {
	body := []byte(`{"format": 2, "stages": [{"name": "Read", "last": 75}]`)
	m, err := decodeManifest(append(body, checksumTrailer(body)...))
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Stages[0].LastWatermark; got == nil || *got != 75 {
		t.Errorf("got the stage %+v, want the last watermark 75", m.Stages[0])
	}
}
