package runners

import (
	"fmt"
	"strings"
	"time"
)

// A DisorderReport describes how far out of order a source's elements have arrived in this process, and how many
// would have been late under various out-of-orderness bounds.
//
// An element counts as late if its timestamp precedes that of an earlier element of the same split by more than the
// out-of-orderness bound. Not every such element is dropped, because its window may still be open, or a slower split
// may hold the watermark back.
type DisorderReport struct {
	// Option is the name of the option that sets the out-of-orderness, and Allowed is its value.
	Option  string        `json:"option"`
	Allowed time.Duration `json:"allowedNanos"`
	// Elements counts the measured elements.
	Elements int64 `json:"elements"`
	// Settings lists candidate out-of-orderness bounds in increasing order. The first is Allowed, and the last is the
	// smallest with no late element. If no element is late under Allowed, there is only one.
	Settings []DisorderSetting `json:"settings"`
}

// A DisorderSetting is an out-of-orderness bound, and the number of elements that would have been late with it.
type DisorderSetting struct {
	Allowed time.Duration `json:"allowedNanos"`
	Late    int64         `json:"late"`
}

// String returns text such as "with 10s, 1.6 % of elements are late; with 45s, 0.01 %; with 3m0s, none".
func (d DisorderReport) String() string {
	var parts []string
	for i, s := range d.Settings {
		lateText, suffix := "none", ""
		if percent := 100 * float64(s.Late) / float64(d.Elements); percent >= 10 {
			lateText = fmt.Sprintf("%.0f %%", percent)
		} else if percent >= 0.001 {
			lateText = fmt.Sprintf("%.2g %%", percent)
		} else if s.Late > 0 {
			lateText = "under 0.001 %"
		}
		if i == 0 && s.Late > 0 {
			suffix = " of elements are late"
		} else if i == 0 {
			lateText = "no element is late"
		}
		parts = append(parts, fmt.Sprintf("with %v, %s%s", s.Allowed, lateText, suffix))
	}
	return strings.Join(parts, "; ")
}
