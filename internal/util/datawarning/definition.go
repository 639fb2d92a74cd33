// Package datawarning counts the warnings that rows are lost, changed or held back, and limits their log lines. Package
// model/warning reports them, and the runners read them.
//
// Invariant: every report is counted, and one that is not logged does not allocate.
package datawarning

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"
)

// The effects on rows. They appear in reports and metrics.
const (
	Lost     = "lost"
	Changed  = "changed"
	HeldBack = "held-back"
	AtRisk   = "at-risk"
)

// findingPeriods has the effects. That of a loss is the longest, because nothing repeats its report.
var findingPeriods = map[string]time.Duration{
	Lost:     24 * time.Hour,
	Changed:  time.Hour,
	AtRisk:   time.Hour,
	HeldBack: 10 * time.Minute,
}

// FindingPeriod returns how long a warning stays a diagnostic after its last report.
func FindingPeriod(effect string) time.Duration { return findingPeriods[effect] }

// A Definition describes a code.
type Definition struct{ Code, Effect, Cause, Remedy string }

// validCode keeps a code usable in the name of a Flink metric.
var validCode = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)

var definitions = struct {
	sync.Mutex
	byCode map[string]Definition
}{byCode: map[string]Definition{}}

// Define adds a code to those of the program. Repeating a definition has no effect.
func Define(d Definition) error {
	if !validCode.MatchString(d.Code) {
		return fmt.Errorf("invalid code %q; use lowercase letters, digits and hyphens, as in acme-row-truncated", d.Code)
	}
	if FindingPeriod(d.Effect) == 0 {
		return fmt.Errorf("the code %s has the invalid effect %q; use one of the package's constants", d.Code, d.Effect)
	}

	definitions.Lock()
	defer definitions.Unlock()
	if earlier, exists := definitions.byCode[d.Code]; exists && earlier != d {
		return fmt.Errorf("the code %s already has another definition; begin the code with the name of your connector", d.Code)
	}
	definitions.byCode[d.Code] = d
	return nil
}

// Lookup returns the definition of a code. An unknown code is a stored loss of a connector that the program no longer has.
func Lookup(code string) Definition {
	definitions.Lock()
	defer definitions.Unlock()
	if d, exists := definitions.byCode[code]; exists {
		return d
	}
	return Definition{code, Lost, "An earlier version of the program has reported a loss.", "Search its log for the code."}
}

// Definitions returns the definitions of the program, sorted by code.
func Definitions() (list []Definition) {
	definitions.Lock()
	defer definitions.Unlock()
	for _, code := range slices.Sorted(maps.Keys(definitions.byCode)) {
		list = append(list, definitions.byCode[code])
	}
	return list
}
