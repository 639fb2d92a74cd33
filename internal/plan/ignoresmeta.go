package plan

import "github.com/millrace/millrace/model"

// IgnoresMeta marks a function that receives the timestamp, window and pane of each element, and does not use them. Clearing
// the trait ExposesMeta instead would change the digests that a job stores.
type IgnoresMeta struct{}

func (IgnoresMeta) isAnnotation() {}

// UsesMeta reports whether the results of n may depend on the timestamp, window or pane of an element.
func UsesMeta(n *model.Node) bool {
	return n.Traits.ExposesMeta && len(annotationsOf[IgnoresMeta](n)) == 0
}
