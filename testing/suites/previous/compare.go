package main

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// A verdict is the result of comparing the two runs of a case.
type verdict string

const (
	same            verdict = "same"
	corrected       verdict = "corrected"
	newlyAccepted   verdict = "newly accepted"
	refusedByBoth   verdict = "refused by both"
	differentAnswer verdict = "DIFFERENT ANSWER"
	wrongAnswer     verdict = "WRONG ANSWER"
	newRefusal      verdict = "NEW REFUSAL"
	slower          verdict = "SLOWER"
)

func (v verdict) isFailure() bool {
	return v == differentAnswer || v == wrongAnswer || v == newRefusal || v == slower
}

// noiseSeconds is the least increase of CPU time that counts.
const noiseSeconds = 0.25

// A comparison compares the programs of two versions.
type comparison struct {
	oldProgram, newProgram string
	corrections            []correction
}

func isSlowerBy(factor float64, before, after outcome) bool {
	return before.failure == "" && after.seconds > max(factor*before.seconds, before.seconds+noiseSeconds)
}

// measure runs a case with both programs. A busy machine can double CPU time, so a moderate slowdown is measured again.
func (c comparison) measure(t testCase) (before, after outcome) {
	before = run(c.oldProgram, t, 2*time.Minute)

	// A case that has become quadratic or hangs must not delay the others.
	timeLimit := 15*time.Second + 5*before.elapsed
	after = run(c.newProgram, t, timeLimit)
	if isSlowerBy(2, before, after) && !isSlowerBy(5, before, after) {
		again := run(c.newProgram, t, timeLimit)
		if after.timedOut || again.failure != "" || again.answer == after.answer && again.seconds < after.seconds {
			after = again
		}
	}
	return before, after
}

// judge returns the verdict on a case, and its explanation.
func (c comparison) judge(t testCase, before, after outcome) (verdict, string) {
	if after.timedOut {
		return slower, "stopped at its time limit"
	}
	v, detail := compareAnswers(before, after)
	if v != newRefusal && t.want != "" && after.answer != t.want {
		return wrongAnswer, cmp.Or(after.failure, firstDifference(t.want, after.answer))
	}
	for _, correction := range c.corrections {
		if correction.verdict == v && regexp.MustCompile("^("+correction.cases+")").MatchString(t.name) {
			v = corrected
			detail = correction.reason
		}
	}

	// A corrected answer does not excuse a slowdown.
	if !v.isFailure() && isSlowerBy(2, before, after) {
		return slower, ""
	}
	return v, detail
}

func compareAnswers(before, after outcome) (verdict, string) {
	switch {
	case before.failure != "" && after.failure != "":
		return refusedByBoth, after.failure
	case before.failure != "":
		return newlyAccepted, ""
	case after.failure != "":
		return newRefusal, after.failure
	case before.answer != after.answer:
		return differentAnswer, firstDifference(before.answer, after.answer)
	}
	return same, ""
}

func firstDifference(want, got string) string {
	for line := 1; ; line++ {
		wantLine, wantRest, _ := strings.Cut(want, "\n")
		gotLine, gotRest, _ := strings.Cut(got, "\n")
		if wantLine != gotLine || wantRest == "" && gotRest == "" {
			return fmt.Sprintf("line %d is %.100q instead of %.100q", line, gotLine, wantLine)
		}
		want = wantRest
		got = gotRest
	}
}
