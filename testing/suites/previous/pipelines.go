package main

import (
	"fmt"
	"path"
)

// This file generates the Go pipelines, which ./program builds from their flags.

func (g *generator) addPipeline(kind, operator, variant string, rows, groups int, flags ...string) {
	args := []string{
		kind, "-operator=" + operator,
		fmt.Sprint("-seed=", g.Uint32()), fmt.Sprint("-rows=", g.about(rows)), fmt.Sprint("-groups=", g.about(groups)),
	}
	g.cases = append(g.cases, testCase{name: path.Join(kind, operator, variant), args: append(args, flags...)})
}

// addPanes combines each aggregation with each kind of windows and triggers.
func (g *generator) addPanes() {
	for _, operator := range []string{"sum", "count", "max", "custom", "reduce-in-place", "without-merge", "with-offset"} {
		for _, windows := range []string{"fixed", "sliding", "sessions"} {
			for _, trigger := range []string{"default", "early", "periodic", "counted"} {
				// The result of a combiner that cannot merge is undefined where accumulators have always merged.
				cannotMerge := operator == "without-merge" || operator == "with-offset"
				if cannotMerge && (windows == "sessions" || trigger == "default") {
					continue
				}
				g.addPipeline("panes", operator, path.Join(windows, trigger), 1000, 1+g.IntN(15),
					"-windows="+windows, "-trigger="+trigger, "-skewed="+g.oneOf("true", "false"), "-parallelism="+g.oneOf("1", "2", "3"))
			}
		}
	}
}

// addTables runs each operator in memory, and with budgets that its state exceeds.
func (g *generator) addTables() {
	const stateDir = "-state-dir=" + scratchDir
	for _, operator := range []string{"sum", "max", "custom", "reduce-in-place", "join-by-key", "join-by-group", "join-by-foreign-key"} {
		g.addPipeline("table", operator, "skewed", 4000, 50, "-skewed")
		g.addPipeline("table", operator, "small-groups", 10_000, 2000, stateDir, "-state-memory=1MiB")
	}
	for _, operator := range []string{"sum", "max"} {
		g.addPipeline("table", operator, "large-groups", 100_000, 50, stateDir, "-state-memory=16MiB")
	}
	for _, operator := range []string{"max", "join-by-group", "join-by-foreign-key"} {
		g.addPipeline("table", operator, "medium-groups", 10_000, 40, stateDir, "-state-memory=1MiB")
	}
}
