package upgrade

import (
	"strings"

	"github.com/millrace/millrace/model"
)

// This file decides whether a transform can continue the state that is saved under its name.

// A savedState is one state in a checkpoint, or all states in the log of a stage.
type savedState struct {
	*planner
	saved Transform
	node  *Node
	fit   StageFit
}

// stateRules return the reasons why state cannot be restored, or nil. The first result decides.
var stateRules = []func(savedState) []*Note{
	single(savedState.otherKind),
	single(savedState.otherWindows),

	// These precede the comparison of types, because the state may belong to another transform.
	single(savedState.ambiguousOwner),
	single(savedState.misplacedPart),

	single(savedState.changedWhileFiring),
	savedState.unreadableTypes,
	single(savedState.unreadableElements),
}

// single adapts a rule that has at most one reason.
func single(rule func(savedState) *Note) func(savedState) []*Note {
	return func(s savedState) []*Note {
		if reason := rule(s); reason != nil {
			return []*Note{reason}
		}
		return nil
	}
}

func (u *planner) stateOf(n *Node, fit StageFit) savedState {
	return savedState{planner: u, saved: u.savedTransforms[n.Name], node: n, fit: fit}
}

// whyRefused applies the rules.
func (s savedState) whyRefused() []*Note {
	for _, rule := range stateRules {
		if reasons := rule(s); reasons != nil {
			return reasons
		}
	}
	return nil
}

func (s savedState) otherKind() *Note {
	// Any asynchronous transform can restore another's in-flight elements.
	if s.saved.Kind == s.node.Kind || s.node.Class == model.Fused {
		return nil
	}
	return note(OtherKind, Text(s.saved.Kind), Text(s.node.Kind))
}

func (s savedState) otherWindows() *Note {
	// Only a checkpoint shows which windows had expired, as a new lateness or trigger requires.
	if s.saved.Windows == s.node.Windows || s.can.MovesState && hasCompatibleWindows(s.saved, s.node) {
		return nil
	}
	return note(OtherWindows, Text(s.saved.Windows), Text(s.node.Windows))
}

// ambiguousOwner applies if unnamed transforms may have exchanged their numbers.
func (s savedState) ambiguousOwner() *Note {
	// A script cannot name this helper. It has no rows to exchange, unless some are in flight to it.
	if s.can.MovesState && s.node.CollectsLoads && isSQL(s.node) {
		return nil
	}
	if s.can.MovesState {
		return s.ambiguityReason(s.node)
	}
	reason := whySwapped(s.saved, s.node)
	if reason != nil && !s.can.ForSavepoint {
		return note(AmbiguousStage)
	}
	return reason
}

// misplacedPart applies if the state is that of another part of the statement, as after the branches of a union are swapped.
// State that can move has followed its part; see [Match].
func (s savedState) misplacedPart() *Note {
	if s.can.MovesState || s.node.Family() == "" {
		return nil
	}
	return s.whyMisplaced(s.node)
}

func (s savedState) changedWhileFiring() *Note {
	if !changedDuringPartialAdvance(s.saved, s.node) {
		return nil
	}
	return note(ChangedWhileFiring)
}

// unreadableTypes applies after an incompatible change of a type.
func (s savedState) unreadableTypes() (reasons []*Note) {
	for _, state := range s.fit.States {
		switch {
		case state.Failure == "":
		case s.can.ForSavepoint: // no plan diff names the state
			reasons = append(reasons, note(SavepointIsUnreadable, Text(state.Cell), Text(state.Failure)))
		default:
			reasons = append(reasons, verbatimAll(strings.Split(state.Failure, "\n"))...)
		}
	}
	return reasons
}

func (s savedState) unreadableElements() *Note {
	if s.fit.InFlightFailure == "" {
		return nil
	}
	return note(UnreadableInFlight, Text(s.fit.InFlightFailure))
}

// migrations describes how state that can be restored is converted.
func (s savedState) migrations() (details []*Note) {
	for _, state := range s.fit.States {
		details = append(details, verbatimAll(state.Changes)...)
	}
	if s.can.MovesState {
		details = append(details, windowingChanges(s.saved, s.node)...)
	}
	for _, state := range s.fit.States {
		for _, cell := range state.Added {
			details = append(details, note(AddedCell, Text(cell)))
		}
	}
	return details
}
