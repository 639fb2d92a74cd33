package model

// This file contains the API through which the engine evaluates triggers. It is not for users.

// Wakeups holds the times at which a trigger must be evaluated again; zero fields are unset.
//
// Not for users.
type Wakeups struct {
	EventTime, ProcessingTime Timestamp
	HasEvent, HasProcessing   bool
}

// A TriggerTree is a trigger and its subtriggers, flattened in preorder so that their state for a key and window is a
// single []TriggerCell. It is immutable.
//
// Not for users.
type TriggerTree struct {
	nodes       []Trigger
	children    [][]int
	subtreeEnds []int // subtreeEnds[i] is the index after the last descendant of node i
}

// NewTriggerTree flattens t and its subtriggers in preorder.
//
// Not for users.
func NewTriggerTree(t Trigger) *TriggerTree {
	tree := &TriggerTree{}
	tree.addSubtree(t)
	return tree
}

func (tree *TriggerTree) addSubtree(t Trigger) int {
	i := len(tree.nodes)
	tree.nodes = append(tree.nodes, t)
	tree.children = append(tree.children, nil)
	tree.subtreeEnds = append(tree.subtreeEnds, 0)
	for _, s := range t.Subtriggers() {
		c := tree.addSubtree(s)
		tree.children[i] = append(tree.children[i], c)
	}
	tree.subtreeEnds[i] = len(tree.nodes)
	return i
}

// Size returns the number of trigger nodes, each of which has state per key and window.
func (tree *TriggerTree) Size() int { return len(tree.nodes) }

// Root returns the context of the root trigger for one window. The cells slice must have length [TriggerTree.Size]. The
// triggers record their next evaluation times in *wake.
func (tree *TriggerTree) Root(w Window, watermark, now Timestamp, cells []TriggerCell, wake *Wakeups) *TriggerContext {
	all := make([]TriggerContext, tree.Size())
	for i := range all {
		all[i] = TriggerContext{tree: tree, node: i, nodeContexts: all}
	}
	all[0].Set(w, watermark, now, cells, wake)
	return &all[0]
}

// Set reinitializes c, which must be a context returned by [TriggerTree.Root], for another window or time.
//
// Not for users.
func (c *TriggerContext) Set(w Window, watermark, now Timestamp, cells []TriggerCell, wake *Wakeups) {
	for i := range c.nodeContexts {
		s := &c.nodeContexts[i]
		s.Window, s.Watermark, s.Now, s.cells, s.wakeups = w, watermark, now, cells, wake
	}
}
