package drivers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/cli"
)

// directFlags are true by default, so the options do not show whether the command line has set them.
var directFlags = cli.UsageSection{Runners: []string{cli.Direct}, Flags: "commit-after-upload withhold-partial"}

const (
	commandRemedy = "with the direct runner, set -state-dir and use the millrace command to take a savepoint or drain the job"
	sharingRemedy = "with another runner, each process would do all the work instead of sharing it"
	upgradeRemedy = "the direct runner needs no millrace upgrade, because it rebuilds when it starts"
)

// remedies has the advice for the flags whose purpose another runner serves in its own way, or not at all.
var remedies = map[string]string{
	"app":              sharingRemedy,
	"brokers":          sharingRemedy,
	"drain":            commandRemedy,
	"save-to":          commandRemedy,
	"skip-backlog":     commandRemedy,
	"prepare-upgrade":  upgradeRemedy,
	"complete-upgrade": upgradeRemedy,
	"local-dir":        "with the direct runner, set -state-dir",
}

// checkRunnerFlags returns an error if the command line has a flag of a runner that is not selected. The program's own values
// for such a runner are accepted, because another command line may select it.
func (b Backend) checkRunnerFlags() error {
	if b.options.isLaunched() { // a launched worker has the flags of the runner that submitted its job
		return nil
	}
	setFlags := b.options.CommandLine.SetFlags()
	sections := slices.Concat(b.UsageSections(), b.withExtendingRunners([]cli.UsageSection{directFlags}))
	for _, section := range sections {
		if slices.Contains(section.Runners, b.name()) {
			continue
		}
		for name := range strings.FieldsSeq(section.Flags) {
			if setFlags[name] {
				required := strings.Join(section.Runners, " or -runner=")
				remedy := cmp.Or(remedies[name], "select such a runner, or omit the flag")
				return fmt.Errorf("-%s requires -runner=%s, but the runner is %s; %s", name, required, b.name(), remedy)
			}
		}
	}
	return nil
}
