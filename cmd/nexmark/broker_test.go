package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
)

func TestBrokerCPUExcludesIdleUsage(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		clock []time.Duration // broker CPU time: initially, after each of two idle samples, and after a 10 s job
		want  time.Duration
	}{
		"CPU spike in the first idle sample":     {[]time.Duration{9000 * ms, 9500 * ms, 9625 * ms, 12875 * ms}, 2000 * ms},
		"CPU spike in the second idle sample":    {[]time.Duration{9000 * ms, 9125 * ms, 9625 * ms, 12875 * ms}, 2000 * ms},
		"less CPU during the job than when idle": {[]time.Duration{0, 125 * ms, 250 * ms, 300 * ms}, 0},
	} {
		m, err := newBrokerCPUMeter(func() (now time.Duration, _ error) {
			now, c.clock = c.clock[0], c.clock[1:]
			return now, nil
		}, func(time.Duration) {})
		if err != nil {
			t.Fatal(err)
		}
		used := resourceUsage{cpu: time.Second}
		seconds, err := m.addJobCPUTime(&used, 10*time.Second)
		if err != nil || *seconds != c.want.Seconds() || used.cpu != time.Second+c.want {
			t.Errorf("%s: the broker has %v s of %v (%v), want %v", name, *seconds, used.cpu, err, c.want)
		}
	}
}

func TestProcessCPUTime(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("-broker-pid needs Linux")
	}
	before, _ := processUsage()
	got, err := processCPUTime(os.Getpid())
	after, _ := processUsage()
	const rounding = 20 * time.Millisecond // the kernel updates a running thread's CPU time only on timer ticks
	if slack := rounding * time.Duration(runtime.NumCPU()); err != nil || got <= 0 || got < before.cpu-slack || got > after.cpu+slack {
		t.Errorf("got %v (%v), want from %v to %v", got, err, before.cpu, after.cpu)
	}
	const none = "4194305" // above the highest possible process ID
	if code, _, stderr := nexmarkCommand("-events 10 -broker-pid " + none); code != exitFailed || !strings.Contains(stderr, "CPU time of process "+none) {
		t.Errorf("exit code %d, %s", code, stderr)
	}
}

func TestWorkerResultsAreSummed(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	args := fmt.Sprintf("-query q8 -events 100000 -source kafka -partitions 6 -brokers %s -endpoint %[1]s", cluster.ListenAddrs()[0])
	if code, _, stderr := nexmarkCommand(args + " -fill"); code != exitOK {
		t.Fatalf("exit code %d, %s", code, stderr)
	}

	// A measurement changes the settings of the Go runtime, so each worker needs its own process.
	allowChildren(t)
	var reports [2]report
	var members sync.WaitGroup
	for i := range reports {
		members.Go(func() {
			var stderr strings.Builder
			worker := exec.CommandContext(t.Context(), os.Args[0], strings.Fields(args+" -runner kafka -app pair -key-groups 4 -check=false -json")...)
			worker.Stderr = &stderr
			stdout, err := worker.Output()
			if err != nil || json.Unmarshal(stdout, &reports[i]) != nil {
				t.Errorf("%v, %s%s", err, stdout, &stderr)
			}
		})
	}
	members.Wait()
	var pairs, ids, steps int64
	for _, r := range reports {
		var count, sum int64
		if _, err := fmt.Sscanf(r.ResultChecksum, "count=%d sumId=%d", &count, &sum); err != nil {
			t.Fatal(err)
		}
		pairs, ids, steps = pairs+count, ids+sum, steps+r.Checkpoints
	}
	if pairs != 6000 || ids != 11229815 || steps == 0 {
		t.Errorf("got %+v", reports)
	}
}

func TestInvalidKafkaFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-partitions 8":                               "-partitions requires -source kafka",
		"-partitions 0 -source kafka -brokers x":      "-partitions: 0, allowed: 1 to",
		"-broker-pid -1":                              "-broker-pid: -1, allowed",
		"-app a -check=false":                         "-app requires a single job on -runner kafka",
		"-app a -check=false -runner kafka -repeat 2": "-app requires a single job on -runner kafka",
		"-app a -runner kafka":                        "-app requires -check=false",
	} {
		if code, _, stderr := nexmarkCommand(args); code != exitUsage || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %s\nwant %s", args, code, stderr, want)
		}
	}
}
