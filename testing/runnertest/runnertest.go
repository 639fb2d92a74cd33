// Package runnertest validates a [runners.Runner], like Beam's ValidatesRunner tests. It runs the scenarios that every
// runner must pass, and those of each capability that the runner declares. For each capability that the runner lacks, it
// checks the refusal or the warning. [CheckLives] compares whole jobs with the direct runner, through restarts and edits.
//
// Sources and sinks are in the test's memory, so the runner's workers must run in the test's process.
//
// Invariant: every capability has a scenario, so no declaration is untested. To add a scenario, write a function of a
// trial, and list it in this file. Use only the element type row, because Go compiles each transform once for each type.
package runnertest

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/internal/scenarios"
	"github.com/millrace/millrace/testing/streamtest"
)

// A Config describes the runner to validate.
type Config struct {
	// Open returns a runner without stored state, for example with a new state directory. A short checkpoint interval makes
	// the suite faster. A runner with [runners.EditDetection] and without [runners.Savepoints] must resume its stopped job
	// at the next Submit.
	Open func(*testing.T, Setup) runners.Runner
	// Quick limits the scripted scenarios of windows and triggers to one of each topic.
	Quick bool
	// Timeout limits each scenario; 0 means two minutes.
	Timeout time.Duration
}

// A Setup has the settings that a scenario needs. A runner may ignore those of a capability that it lacks.
type Setup struct {
	// Settings has the Logger, and the path of a savepoint in Restore.
	runners.Settings
	// Restart is the restart strategy, for a runner that has one.
	Restart restart.Strategy
	// QuarantineAfter, if not 0, is the number of failures after which an element or row must be skipped.
	QuarantineAfter int
	// Scripted is set if the input is a test script, which the direct runner plays only without a state directory.
	Scripted bool
}

// A scenario tests a capability, or the model if that is "". It also requires the capabilities in uses.
type scenario struct {
	capability runners.Capability
	name       string
	run        func(*trial)
	uses       []runners.Capability
}

var unbounded = []runners.Capability{runners.UnboundedInput}

var allScenarios = []scenario{
	{"", "sums by key", sumsByKey, nil},
	{"", "windows", windowsFire, nil},
	{"", "no wait for triggers after the end", triggersDoNotDelayTheEnd, nil},
	{"", "state and timers", stateAndTimers, nil},
	{"", "timeouts in a backlog", timeoutsFireInABacklog, nil},
	{"", "side input", boundedSideInput, nil},
	{"", "retractions of a row with many partners", rowWithManyPartnersChanges, nil},
	{"", "corrected row", correctedRowDoesNotFail, nil},
	{"", "uncorrected row", uncorrectedRowFails, nil},
	{"", "failed function", failureEndsABoundedJob, nil},
	{"", "failed task", failedTaskIsRetriedOrEndsTheJob, nil},
	{"", "last watermark", lastWatermarkPrecedesTheEnd, nil},
	{"", "files", filesAreWrittenOnce, nil},
	{"", "counts and user metrics", finalReportHasCounts, nil},
	{runners.UnboundedInput, "windows and late rows", windowsFireWhileTheJobRuns, nil},
	{runners.UnboundedInput, "side input", streamWaitsForASideInput, nil},
	{runners.UnboundedInput, "stateful side input and output", timersReadASideInput, nil},
	{runners.UnboundedInput, "timeouts in time order", timeoutsFireInAStream, nil},
	{runners.UnboundedInput, "named files and partition markers", namedFilesCompleteAPartition, nil},
	{runners.UnboundedInput, "acknowledgements", streamIsAcknowledged, nil},
	{runners.Inboxes, "duplicates are removed", inboxDeliversOnce, unbounded},
	{runners.BoundedTimeFilters, "rows follow the clock", boundedRowsFollowTheClock, unbounded},
	{runners.Recovery, "exactly once", failureChangesNoResult, unbounded},
	{runners.WholeTransactions, "transfers", commitsShowWholeTransfers, unbounded},
	{runners.CompleteCommits, "failing row", commitsWaitForAFailingRow, unbounded},
	{runners.EditDetection, "changed function", editIsRebuiltOrRefused, unbounded},
	{runners.MirrorCleanup, "surplus row", mirrorDeletesSurplusRows, nil},
	{runners.Queries, "latest row", tableAnswersQueries, unbounded},
	{runners.BoundedAcknowledgements, "last position", boundedInputIsAcknowledged, nil},
	{runners.Quarantine, "poison element", poisonElementIsSkipped, unbounded},
	{runners.SinkQuarantine, "rejected row", rejectedRowIsSkipped, nil},
	{runners.Savepoints, "open window", savepointKeepsOpenWindows, unbounded},
	{runners.Draining, "open window", drainFiresOpenWindows, unbounded},
	{runners.LiveReports, "counts and watermark", reportFollowsTheJob, unbounded},
	{runners.ScriptedInput, "panes", scriptsGiveExactPanes, unbounded},
}

// Check runs the suite. Its subtests are model/SCENARIO, CAPABILITY/SCENARIO and lacks/CAPABILITY.
func Check(t *testing.T, c Config) {
	declared := newTrial(t, c).runner().Capabilities()
	if declared.Runner == "" {
		t.Error("Capabilities.Runner is empty; set it to the name that messages should use")
	}
	for _, capability := range declared.Supported {
		if !slices.ContainsFunc(allScenarios, func(s scenario) bool { return s.capability == capability }) {
			t.Errorf("the suite has no scenario for the capability %q; declare only the constants of package runners", capability)
		}
	}

	for _, s := range allScenarios {
		if s.capability != "" && !declared.Has(s.capability) {
			continue
		}
		t.Run(cmp.Or(string(s.capability), "model")+"/"+s.name, func(t *testing.T) {
			if !declared.Has(s.uses...) {
				t.Skipf("the scenario also needs %v", s.uses)
			}
			s.run(newTrial(t, c))
		})
	}
	for _, capability := range needs.All() {
		if !declared.Has(capability) {
			t.Run("lacks/"+string(capability), func(t *testing.T) { checkLack(newTrial(t, c), capability) })
		}
	}
}

func scriptsGiveExactPanes(t *trial) {
	previousTopic := ""
	for _, c := range scenarios.All(t.T) {
		if t.config.Quick && c.Topic == previousTopic {
			continue
		}
		previousTopic = c.Topic
		t.Run(c.Topic+"/"+c.Title, func(sub *testing.T) {
			c.Check(sub, streamtest.RunBy(func(_ context.Context, p *model.Pipeline) (runners.Report, error) {
				script := newTrial(sub, t.config)
				script.p = p
				script.setup.Scripted = true
				return script.start().Wait()
			}))
		})
	}
}
