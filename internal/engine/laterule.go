package engine

import "github.com/millrace/millrace/model"

// A LateRule identifies the setting that decides when an exchange drops a late element, so that diagnostics can name it.
type LateRule uint8

const (
	// DropsAfterLateness applies to windowed transforms: an element is dropped if the allowed lateness of its window has
	// passed.
	DropsAfterLateness LateRule = iota
	// DropsAfterHistory is the rule of a temporal join: the element is older than the history retention.
	DropsAfterHistory
	// DropsBehindWatermark is the rule of an interval join, which has no allowed lateness.
	DropsBehindWatermark
)

// LateRuleOf returns the rule by which n drops late elements.
func LateRuleOf(n *model.Node) LateRule { return ExchangeOf(n).Late }
