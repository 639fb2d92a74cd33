package simulate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// An eventKind is the type of an [event]. The kinds are declared in three groups. Those before doDiskCrash occur at a
// scheduling step. Those from doDiskCrash to doDiskFull occur at any mutating disk operation. Those from doDirOpCrash
// onward occur at a rename or directory sync, which commits rely on. The comments below describe how each kind uses the
// event's fields a and b.
type eventKind uint8

const (
	// doSetup configures a process at startup. Field a is the parallelism, and field b is the seed from which small batch
	// and mailbox sizes are generated.
	doSetup eventKind = iota
	// doCheckpoint starts a checkpoint. Field a is the number of scheduling steps by which the commit is delayed after
	// all tasks have completed the checkpoint.
	doCheckpoint
	// doRandomTaskOrder schedules tasks in random order instead of round-robin. Field a is the number of affected scheduling
	// steps, which may interleave with a commit. Field b is the random seed.
	doRandomTaskOrder
	// doPauseSplit pauses one split of each Stream. Field a is the split's index, and field b is the duration in
	// milliseconds.
	doPauseSplit
	// doShiftClock shifts the wall clock. Field a is the signed offset in milliseconds.
	doShiftClock
	// doUserCodeError injects a user code error. The job may restart in the same process.
	doUserCodeError
	// doUpgrade makes this process and all later ones run the pipeline passed to [Upgrade].
	doUpgrade
	// doStop stops the job gracefully.
	doStop
	// doCrash simulates a machine crash. Field a is the percentage chance that each unsynced change survives, and b
	// is the seed.
	doCrash
	// doKill kills only the process. Its unsynced writes survive, though a later crash may lose them.
	doKill
	// doDiskCrash is a machine crash just before a disk operation.
	doDiskCrash
	// doDiskKill is a process kill just before a disk operation.
	doDiskKill
	// doTornWrite is a crash during a write. Field a is the percentage of the write that reaches the disk.
	doTornWrite
	// doDiskFail injects I/O errors. Field a is the number of failing operations.
	doDiskFail
	// doDiskFull fails operations that need free space. Field a is the duration, in operations.
	doDiskFull
	// doDirOpCrash, doDirOpKill and doDirOpFail are a machine crash, a process kill and an I/O error at a rename or
	// directory sync.
	doDirOpCrash
	doDirOpKill
	doDirOpFail
)

var eventKindNames = []string{"setup", "checkpoint", "shuffle", "slow", "clock", "fail", "upgrade", "stop", "crash", "kill", "disk-crash", "disk-kill", "disk-torn", "disk-fail", "disk-full", "name-crash", "name-kill", "name-fail"}

func (k eventKind) String() string { return eventKindNames[k] }

// An event is a fault or other action scheduled in one simulated process.
type event struct {
	process int
	// at is the 1-based number of the scheduling step or disk operation at which the event occurs.
	at   int
	kind eventKind
	a, b int
}

// A schedule lists all events of a simulation. With an empty schedule, the job runs without faults or checkpoints.
type schedule []event

// String formats the schedule so that [Replay] can read it.
func (s schedule) String() string {
	var words []string
	for _, e := range s {
		w := fmt.Sprintf("%d@%d %v", e.process, e.at, e.kind)
		if e.a != 0 || e.b != 0 {
			w += fmt.Sprintf(" %d", e.a)
		}
		if e.b != 0 {
			w += fmt.Sprintf(" %d", e.b)
		}
		words = append(words, w)
	}
	return strings.Join(words, "; ")
}

func parseSchedule(text string) (s schedule, err error) {
	for _, w := range strings.Split(text, ";") {
		fields := strings.Fields(w)
		if len(fields) == 0 {
			continue
		}
		var e event
		if len(fields) < 2 || len(fields) > 4 {
			return nil, fmt.Errorf("the event %q is not of the form \"process@at kind a b\"", w)
		}
		k := slices.Index(eventKindNames, fields[1])
		if _, err := fmt.Sscanf(fields[0], "%d@%d", &e.process, &e.at); err != nil || k < 0 || e.process < 0 || e.process > maxProcesses {
			return nil, fmt.Errorf("the event %q is not of the form \"process@at kind a b\"", w)
		}
		e.kind = eventKind(k)
		for i, to := range []*int{&e.a, &e.b} {
			if len(fields) > 2+i {
				if _, err := fmt.Sscanf(fields[2+i], "%d", to); err != nil {
					return nil, fmt.Errorf("parsing the event %q: %w", w, err)
				}
			}
		}
		s = append(s, e)
	}
	return s, nil
}

const maxProcesses = 100

// numProcesses returns one more than the highest process index that occurs in an event of s, or 0 if s is empty.
func (s schedule) numProcesses() (n int) {
	for _, e := range s {
		n = max(n, e.process+1)
	}
	return n
}

// eventsOf returns the sorted events of one process, grouped by where they occur: at steps, at disk operations, and
// at renames and directory syncs.
func (s schedule) eventsOf(processIndex int) (steps, disk, names []event) {
	for _, e := range s {
		switch {
		case e.process != processIndex:
		case e.kind < doDiskCrash:
			steps = append(steps, e)
		case e.kind < doDirOpCrash:
			disk = append(disk, e)
		default:
			names = append(names, e)
		}
	}
	at := func(a, b event) int { return a.at - b.at }
	slices.SortStableFunc(steps, at)
	slices.SortStableFunc(disk, at)
	slices.SortStableFunc(names, at)
	return steps, disk, names
}

// generateSchedule returns a random schedule for a pipeline that takes about the given number of steps. If upgrades is set,
// the schedule includes an upgrade.
func generateSchedule(seed uint64, steps int, upgrades bool) schedule {
	d := scheduleGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), steps: steps}
	numProcesses := 1 + d.IntN(4)
	for processIndex := range numProcesses {
		d.addProcess(processIndex)
	}
	if upgrades {
		d.add(1+d.IntN(numProcesses), 0, doUpgrade, 0, 0)
	}
	return d.schedule
}

type scheduleGenerator struct {
	*rand.Rand
	steps    int
	schedule schedule
}

func (d *scheduleGenerator) add(processIndex, at int, k eventKind, a, b int) {
	d.schedule = append(d.schedule, event{processIndex, at, k, a, b})
}

// seed returns a seed for later random choices.
func (d *scheduleGenerator) seed() int { return 1 + d.IntN(1_000_000) }

func (d *scheduleGenerator) addProcess(processIndex int) {
	d.add(processIndex, 0, doSetup, 1+d.IntN(3), d.seed())
	step := func() int { return 1 + d.IntN(d.steps) }
	checkpoints := 1 + d.IntN(4)
	for range checkpoints {
		after := 0
		if d.IntN(3) == 0 {
			after = d.IntN(20)
		}
		d.add(processIndex, step(), doCheckpoint, after, 0)
	}
	for range d.IntN(4) {
		d.add(processIndex, step(), doRandomTaskOrder, 1+d.IntN(d.steps), d.seed())
	}
	if d.IntN(3) == 0 {
		d.add(processIndex, step(), doPauseSplit, d.IntN(3), 1+d.IntN(100_000))
	}
	if d.IntN(4) == 0 {
		d.add(processIndex, step(), doShiftClock, d.IntN(200_000)-100_000, 0)
	}
	if d.IntN(4) == 0 {
		d.add(processIndex, step(), doUserCodeError, 0, 0)
	}
	op := func() int { return 1 + d.IntN(15+30*checkpoints) }
	keepPercent := []int{0, 0, 30, 70, 100}[d.IntN(5)]
	name := func() int { return 1 + d.IntN(12+8*checkpoints) }
	switch n := d.IntN(26); {
	case n >= 24:
		d.add(processIndex, name(), doDirOpCrash, keepPercent, d.seed())
	case n >= 22:
		d.add(processIndex, name(), doDirOpKill, 0, 0)
	case n >= 20:
		d.add(processIndex, name(), doDirOpFail, 1, 0)
	case n < 6:
		d.add(processIndex, step(), doCrash, keepPercent, d.seed())
	case n < 7:
		d.add(processIndex, step(), doKill, 0, 0)
	case n < 13:
		d.add(processIndex, op(), doDiskCrash, keepPercent, d.seed())
	case n < 15:
		d.add(processIndex, op(), doDiskKill, 0, 0)
	case n < 16:
		d.add(processIndex, op(), doTornWrite, 1+d.IntN(99), d.seed())
	case n < 18:
		d.add(processIndex, op(), doDiskFail, 1+d.IntN(10), 0)
	case n < 19:
		d.add(processIndex, op(), doDiskFull, 1+d.IntN(40), 0)
	default:
		d.add(processIndex, step(), doStop, 0, 0)
	}
}

// upgradesAt reports whether the given process switches to the later pipeline version.
func (s schedule) upgradesAt(processIndex int) bool {
	return slices.ContainsFunc(s, func(e event) bool { return e.process == processIndex && e.kind == doUpgrade })
}
