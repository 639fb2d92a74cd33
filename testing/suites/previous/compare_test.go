package main

import "testing"

func TestVerdicts(t *testing.T) {
	c := comparison{corrections: []correction{{"listed", differentAnswer, "a reason"}}}
	one := outcome{answer: "1", seconds: 1}
	two := outcome{answer: "2", seconds: 1}
	refused := outcome{failure: "exit status 1"}
	for i, test := range []struct {
		testCase
		before, after outcome
		verdict       verdict
	}{
		{testCase{}, one, outcome{answer: "1", seconds: 1.9}, same},
		{testCase{}, one, outcome{answer: "1", seconds: 2.1}, slower},
		{testCase{}, outcome{seconds: 0.01}, outcome{seconds: 0.1}, same},
		{testCase{}, one, outcome{failure: "killed", timedOut: true}, slower},
		{testCase{}, one, refused, newRefusal},
		{testCase{}, refused, one, newlyAccepted},
		{testCase{}, refused, refused, refusedByBoth},
		{testCase{want: "2"}, refused, refused, wrongAnswer},
		{testCase{name: "unlisted"}, one, two, differentAnswer},
		{testCase{name: "listed"}, one, two, corrected},
		{testCase{name: "listed", want: "3"}, one, two, wrongAnswer},
		{testCase{name: "listed"}, one, refused, newRefusal},
		{testCase{name: "listed"}, one, outcome{answer: "2", seconds: 3}, slower},
	} {
		if got, detail := c.judge(test.testCase, test.before, test.after); got != test.verdict {
			t.Errorf("case %d: %s %s; want %s", i, got, detail, test.verdict)
		}
	}
}
