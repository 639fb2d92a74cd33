package variations

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

// Package testing cannot suspend parallel tests, so this file finds out from the stacks of all goroutines when none is running.

var (
	// turn is held by the caller of whileAlone that may call its function.
	turn sync.Mutex
	// round is read-locked by the callers that have yet to finish their turn.
	round sync.RWMutex
)

// whileAlone calls f when every other test has ended, has not resumed from t.Parallel, or also waits in this function.
func whileAlone(f func()) {
	round.RLock()
	defer func() {
		// The callers leave together. Otherwise each turn would wait for the rest of the previous test.
		round.RUnlock()
		round.Lock()
		defer round.Unlock()
	}()

	turn.Lock()
	defer turn.Unlock()
	awaitOtherTests()
	f()
}

// blockedFor is the time after which tests that remain blocked are taken to wait for the caller, as for a mutex that it holds.
const blockedFor = time.Second

func awaitOtherTests() {
	const longestPause = 100 * time.Millisecond
	var previous []goroutine
	lastChange := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, longestPause) {
		active := slices.DeleteFunc(otherGoroutines(), func(g goroutine) bool { return !g.isTest() || g.isSuspended() })
		if len(active) == 0 {
			return
		}

		if slices.ContainsFunc(active, goroutine.canProceed) || !slices.Equal(active, previous) {
			lastChange = time.Now()
		}
		if time.Since(lastChange) >= blockedFor {
			return
		}
		previous = active
		time.Sleep(pause)
	}
}

// A goroutine is an entry of [runtime.Stack]. Its frames start with the innermost one.
type goroutine struct{ state, frames string }

func otherGoroutines() (others []goroutine) {
	buffer := make([]byte, 1<<18)
	size := runtime.Stack(buffer, true)
	for size == len(buffer) {
		buffer = make([]byte, 4*size)
		size = runtime.Stack(buffer, true)
	}

	// The first entry is the caller's.
	for _, entry := range strings.Split(string(buffer[:size]), "\n\n")[1:] {
		header, frames, _ := strings.Cut(entry, "\n")
		_, state, _ := strings.Cut(header, "[")
		others = append(others, goroutine{state, frames})
	}
	return others
}

// calls reports whether g has a frame of a function whose full name ends with the given one.
func (g goroutine) calls(function string) bool { return strings.Contains(g.frames, function+"(") }

// isTest excludes the bubble of a job, which works only while its test waits for a step.
func (g goroutine) isTest() bool {
	isBubble := strings.Contains(g.frames, "scriptedjob.(*bubble).serve")
	return !isBubble && (g.calls("testing.tRunner") || g.calls("streamtest.RunJob"))
}

// isSuspended reports whether only another test can resume g.
func (g goroutine) isSuspended() bool {
	return !g.canProceed() && (strings.HasPrefix(g.frames, "testing.") || g.calls("variations.whileAlone"))
}

// canProceed reports whether g needs no other goroutine to continue.
func (g goroutine) canProceed() bool {
	blockedStates := []string{"chan ", "select", "sync.", "semacquire"}
	return !slices.ContainsFunc(blockedStates, func(state string) bool { return strings.HasPrefix(g.state, state) })
}
