package cli

import (
	"flag"
	"fmt"
	"slices"
	"strings"
)

// A UsageSection is a group of flags in the output of -h.
type UsageSection struct {
	Title string
	// Runners, if not nil, limits the flags' descriptions to these runners.
	Runners []string
	// Flags has the names, separated by spaces.
	Flags string
}

// sectionsOf returns the common sections, followed by those of the backend's runners.
func sectionsOf(b Backend) []UsageSection {
	if more, ok := b.(interface{ UsageSections() []UsageSection }); ok {
		return slices.Concat(commonSections, more.UsageSections())
	}
	return commonSections
}

var commonSections = []UsageSection{
	{"Execution", nil, "runner parallelism source-batch stop-timeout explain"},
	{"State and checkpoints", nil, "state-dir state-memory checkpoint-every checkpoint-pause checkpoint-timeout checkpoint-failures checkpoint-retain checkpoint-storage commit-after-upload allow-repeated-output"},
	{"Upgrades", nil, "restore plan-diff strict rehearse allow-dropped-state allow-changed-io rebuild forbid-rebuild allow-partial withhold-partial"},
	{"Failures", nil, "restart quarantine-after quarantine-dir"},
	{"Monitoring", nil, "status status-token-file status-cert status-client-ca metrics progress log-level log-json"},
	{"Debugging", nil, "sample trace trace-key trace-file"},
}

// printUsage prints Millrace's flags by topic. The flags map is keyed by the original flag names, without ConflictingFlagPrefix.
// For the flags of other runners, it prints only the names.
func printUsage(fs *flag.FlagSet, flags map[string]flag.Flag, sections []UsageSection, runner string) {
	w := fs.Output()
	for _, topic := range sections {
		section := flag.NewFlagSet("", flag.ContinueOnError)
		section.SetOutput(w)
		var names []string
		for name := range strings.FieldsSeq(topic.Flags) {
			if f, ok := flags[name]; ok && fs.Lookup(f.Name) == nil { // skip flags defined in fs, which the program's usage message already lists
				section.Var(f.Value, f.Name, f.Usage)
				section.Lookup(f.Name).DefValue, names = f.DefValue, append(names, f.Name)
			}
		}
		switch {
		case names == nil:
		case topic.Runners == nil || slices.Contains(topic.Runners, runner):
			fmt.Fprintf(w, "\n%s:\n", topic.Title)
			section.PrintDefaults()
		default:
			fmt.Fprintf(w, "\n%s (described by -runner=%s -h):\n  -%s\n", topic.Title, topic.Runners[0], strings.Join(names, "\n  -"))
		}
	}
}

// runnerFromArgs returns the value of -runner in args, or else the given default. It scans args itself, because flag
// parsing stops at a -h that precedes -runner.
func runnerFromArgs(args []string, runner string) string {
	for i, arg := range args {
		if _, value, inline := strings.Cut(arg, "="); flagName(arg) == "runner" && inline {
			runner = value
		} else if flagName(arg) == "runner" && i+1 < len(args) {
			runner = args[i+1]
		}
	}
	return runner
}
