package command

import (
	"encoding/binary"
	"flag"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model/coder"
)

var checkpointMB = flag.Int("checkpoint-mb", 2, "the size of the checkpoint in TestStateOfLargeCheckpoint")

const largeWindows, largeValueBytes = 8, 250

// syntheticState is a set of state changes that fills the windows of state ID 1 with incompressible values.
type syntheticState struct{ keys int }

func (syntheticState) Drops() iter.Seq2[[]byte, []byte] { return func(func(_, _ []byte) bool) {} }
func (syntheticState) DeletedKeys() iter.Seq[[]byte]    { return func(func([]byte) bool) {} }

func (s syntheticState) Puts() iter.Seq2[[]byte, []byte] {
	keys, _ := coder.ForKey[uint64]()
	var groups [backend.DefaultKeyGroups][]uint64
	for k := range uint64(s.keys) {
		g := backend.KeyGroup(keys.Hash(&k), len(groups))
		groups[g] = append(groups[g], k)
	}
	return func(yield func(key, value []byte) bool) {
		random := rand.NewChaCha8([32]byte{})
		value := append(binary.AppendUvarint([]byte{0}, largeValueBytes+1), make([]byte, largeValueBytes)...)
		for w := range uint64(largeWindows) {
			prefix := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{0, 0, 0, 1}, 1<<63+w+1), 1<<63+w)
			var key []byte
			for g, group := range groups {
				for _, k := range group {
					key = binary.AppendUvarint(binary.BigEndian.AppendUint16(append(key[:0], prefix...), uint16(g)), k)
					random.Read(value[len(value)-largeValueBytes:])
					if !yield(key, value) {
						return
					}
				}
			}
		}
	}
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+)`)

// TestStateOfLargeCheckpoint runs each variant of the command in a separate process, and logs its duration and memory
// use.
func TestStateOfLargeCheckpoint(t *testing.T) {
	const argsVariable = "MILLRACE_TEST_STATE_ARGS"
	if args := os.Getenv(argsVariable); args != "" {
		if Run(strings.Split(args, "\n"), os.Stdout, os.Stderr) != 0 {
			t.Fail()
		}
		status, _ := os.ReadFile("/proc/self/status") // only Linux has it
		os.Stdout.Write(peakMemory.Find(status))      // other lines could contain a number that the test counts
		return
	}
	dir, keys := filepath.Join(t.TempDir(), "state"), *checkpointMB*1_000_000/largeValueBytes/largeWindows
	store, err := checkpoint.Open(vfs.Default, dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	key, _ := coder.ForKey[uint64]()
	value, _ := coder.For[[]byte]()
	stored := schema.Schema{Key: key.Schema(), Value: value.Schema()}
	if err = store.Apply(syntheticState{keys}); err == nil {
		err = store.Commit(&checkpoint.Manifest{ID: store.NextID(), Cells: []checkpoint.Cell{{ID: 1, Name: "large/pending", Schemas: []string{stored.Text()}}}})
	}
	t.Logf("the checkpoint has %d bytes and %d entries", store.Bytes(), keys*largeWindows)
	if closing := store.Close(); err != nil || closing != nil {
		t.Fatal(err, closing)
	}
	for _, c := range []struct {
		name, want string
		count      int
		args       []string
	}{
		{"one key", `"base64"`, largeWindows, []string{"large", fmt.Sprint(keys / 2)}},
		{"summary", fmt.Sprintf(" %d ", keys*largeWindows), 1, nil},
		{"largest keys", " pending ", 10, []string{"-largest", "10"}},
	} {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), argsVariable+"="+strings.Join(append([]string{"state", "-state-dir", dir}, c.args...), "\n"))
		start := time.Now()
		out, err := child.CombinedOutput()
		took := time.Since(start)
		if err != nil || strings.Count(string(out), c.want) != c.count {
			t.Fatalf("%s: want %q %d times: %v\n%s", c.name, c.want, c.count, err, out)
		}
		peakKB := 0
		if m := peakMemory.FindSubmatch(out); m != nil {
			peakKB, _ = strconv.Atoi(string(m[1]))
		}
		if t.Logf("%s: %v, peak memory %d MB", c.name, took.Round(time.Millisecond), peakKB>>10); peakKB > 512<<10 {
			t.Errorf("%s needed more than 512 MB", c.name)
		}
	}
}
