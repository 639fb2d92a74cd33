// Command reach lists the steps of .ci/soak that a change reaches:
//
//	go run ./internal/testutil/reach STEPS CHANGED
//
// Each line of the file STEPS has the name of a step and its subjects: the packages and files that it tests. Each line of
// CHANGED has the path of a changed file. A change reaches a subject if the subject or its tests import the changed
// package, directly or not.
//
// The output has a line for each reached step: its name, the nearest change, and the reached subjects. Steps and subjects
// that are fewer imports away from a change come first.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: reach STEPS CHANGED")
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(stepsFile, changedFile string) error {
	steps, err := os.ReadFile(stepsFile)
	if err != nil {
		return err
	}
	changed, err := os.ReadFile(changedFile)
	if err != nil {
		return err
	}
	g, err := readGraph(os.DirFS("."))
	if err != nil {
		return err
	}
	lines, err := g.reachedSteps(string(steps), strings.Split(strings.TrimSpace(string(changed)), "\n"))
	if err != nil {
		return err
	}
	for _, line := range lines {
		fmt.Println(line)
	}
	return nil
}
