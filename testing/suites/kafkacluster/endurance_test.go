//go:build unix

package kafkacluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

var (
	endurance     = flag.Duration("endurance", 0, "the duration of the endurance test")
	brokerCommand = flag.String("broker-command", "", "the `command` of testing/services/kafka for the three brokers, with %s in place of the subcommand")
)

const largeValueBytes = 4000

// rewriteLargeValues keeps a large value for each of n keys, and replaces one for each event. It checks the previous
// value, and emits the number of replacements.
func rewriteLargeValues(events model.PCollection[event], n int64) model.PCollection[amount] {
	contents := func(key, version int64) []byte {
		value, random := binary.BigEndian.AppendUint64(make([]byte, 0, largeValueBytes), uint64(version)), rand.NewPCG(uint64(key), uint64(version))
		for len(value) < largeValueBytes {
			value = binary.BigEndian.AppendUint64(value, random.Uint64())
		}
		return value
	}
	stored := state.NewValue[[]byte]("stored")
	keyed := transforms.KeyBy(events, func(e event) int64 { return e.ID % n })
	return transforms.DoKeyed(keyed, []state.Cell{stored}, func(_ context.Context, e *transforms.Keyed[int64, event], out transforms.Output[amount]) error {
		var version int64
		if previous := stored.Get(e); previous != nil {
			if version = int64(binary.BigEndian.Uint64(previous)); !bytes.Equal(previous, contents(e.Key, version)) {
				return fmt.Errorf("version %d of key %d is corrupt", version, e.Key)
			}
		}
		stored.Set(e, contents(e.Key, version+1))
		out.Emit(model.KVOf(fmt.Sprint(e.Key), version+1))
		return nil
	}, model.Name("large values"))
}

// Three workers with the default intervals run on three brokers. The first worker spills and is never stopped, so a
// leak would show in its memory.
func TestEndurance(t *testing.T) {
	if os.Getenv("MILLRACE_KAFKA") == "" || *endurance == 0 || *brokerCommand == "" {
		t.Skip("enable with: .ci/soak endurance")
	}
	seed := cmp.Or(*seed, rand.Uint64())
	a := newApp(t)
	t.Logf("-seed=%d; application %s; if the test fails, its topics and %s are kept", seed, a.name, a.folder)
	keys := int64(endurance.Seconds()) * int64(*rate) / 12 // each key is written twelve times
	a.programArgs = []string{"-large-values", fmt.Sprint(keys)}
	a.runnerArgs = func(i int) []string {
		local := []string{"-local-dir", filepath.Join(a.folder, "local"), "-standby", "1"}
		return [][]string{append(local, "-state-memory", "32MB"), local, nil}[i]
	}
	input := startFeeder(t, a.input, seed)
	for i := range a.members {
		a.start(i)
	}

	const samplesPerFault = 10
	faults := enduranceFaults(a, input)
	admin, began := kadm.NewClient(connect(t)), time.Now()
	var memory, disk []int64
	for i := range len(faults) * samplesPerFault {
		time.Sleep(time.Until(began.Add(*endurance * time.Duration(i+1) / time.Duration(len(faults)*samplesPerFault))))
		a.mustRun()
		memory, disk = append(memory, residentBytes(t, a.members[0])), append(disk, a.largestReplicaBytes(admin))
		if f := faults[i/samplesPerFault]; i%samplesPerFault == samplesPerFault/2 {
			t.Logf("%5.0f s: %d MB resident, %d MB on a broker; %s", time.Since(began).Seconds(), memory[i]>>20, disk[i]>>20, f.name)
			f.inject()
		}
	}
	a.compareWithDirectRunner(input.finish())

	median := func(s []int64) int64 { return slices.Sorted(slices.Values(s))[len(s)/2] }
	quarter, stateBytes := len(memory)/4, keys*largeValueBytes
	early, late := median(memory[quarter:2*quarter]), median(memory[3*quarter:])
	t.Logf("resident memory: %d MB in the second quarter, %d MB in the last; state: %d MB; on a broker: %d MB in the last quarter, at most %d MB",
		early>>20, late>>20, stateBytes>>20, median(disk[3*quarter:])>>20, slices.Max(disk)>>20)
	if late > early*5/4 {
		t.Error("the memory of the first worker grows")
	}
	// A changelog holds two snapshots and the changes between them, and each partition keeps up to a segment of deleted
	// records.
	if limit := 5*stateBytes + 2*keyGroups*(16<<20); slices.Max(disk) > limit {
		t.Errorf("a broker uses more than %d MB of disk space", limit>>20)
	}
}

type fault struct {
	name   string
	inject func()
}

// enduranceFaults returns the faults to inject. The same sequence repeats in each quarter of the test.
func enduranceFaults(a *app, input *feeder) (faults []fault) {
	broker := func(subcommand string, node int) {
		if out, err := exec.Command("sh", "-c", fmt.Sprintf(*brokerCommand+" -node %d", subcommand, node)).CombinedOutput(); err != nil {
			a.t.Fatalf("%s of broker %d: %v\n%s", subcommand, node, err, out)
		}
	}
	absence := min(*endurance/120, 30*time.Second)
	for quarter := range 4 {
		leaving, killed := 1+quarter%2, 2-quarter%2
		faults = append(faults,
			fault{"a worker leaves and returns", func() {
				a.members[leaving].signal(syscall.SIGTERM)
				a.members[leaving].mustEndWell(a.t)
				time.Sleep(absence)
				a.start(leaving)
			}},
			fault{"a partition is added", input.addPartition},
			fault{"a worker is killed and returns", func() {
				a.members[killed].kill()
				time.Sleep(absence)
				a.start(killed)
			}})
		if quarter < 3 {
			faults = append(faults, fault{fmt.Sprintf("broker %d is restarted", quarter+1), func() { broker("restart", quarter+1) }})
			continue
		}
		faults = append(faults, fault{"broker 2 is killed and returns", func() {
			broker("kill", 2)
			time.Sleep(absence)
			broker("up", 2)
		}})
	}
	return faults
}

func residentBytes(t *testing.T, p *process) int64 {
	out, err := exec.Command("ps", "-o", "rss=", "-p", fmt.Sprint(p.cmd.Process.Pid)).Output()
	kilobytes, invalid := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
	if err := cmp.Or(err, invalid); err != nil {
		t.Fatalf("reading the resident memory of a worker: %v", err)
	}
	return kilobytes << 10
}

// largestReplicaBytes returns the maximum disk space that the runner's topics use on any one broker.
func (a *app) largestReplicaBytes(admin *kadm.Client) (largest int64) {
	brokers, err := admin.DescribeAllLogDirs(a.t.Context(), nil)
	if len(brokers) == 0 { // one broker may still be starting
		a.t.Fatalf("describing the log directories: %v", err)
	}
	for _, dirs := range brokers {
		var size int64
		dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
			if p.Topic == a.name+"-state" || p.Topic == a.name+"-blocks" {
				size += p.Size
			}
		})
		largest = max(largest, size)
	}
	return largest
}
