package runners

import "time"

// A DataWarningReport describes the warnings of one code; see package model/warning.
type DataWarningReport struct {
	Code string `json:"code"`
	// Effect is "lost", "changed", "held-back" or "at-risk".
	Effect string `json:"effect"`
	// Count is the number of reports since the process started. It is 0 for a loss that was restored with the state.
	Count int64 `json:"count"`
	// Last is when the code was last reported or renewed.
	Last time.Time `json:"last"`
	// Example is the latest log line of this process, or "". It may contain keys, values and error text.
	Example string `json:"example,omitempty"`
}
