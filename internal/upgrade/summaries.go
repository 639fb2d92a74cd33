package upgrade

import "slices"

// This file answers the rules' questions for a record without the graph, as earlier releases have written on Kafka. Such a
// record has a [Feed] for each input, or only the stages.

func (in *Input) feed() Feed { return in.Node.Feeds[in.Port] }

// savedFeed returns the record of an input, and whether the old job had that input. If feeds are unknown, the result has
// only what the stages reveal, and a consumer that leaves no trace, such as a ForEach, is assumed to exist.
func (u *planner) savedFeed(in Consumer) (Feed, bool) {
	n := in.Node
	saved := u.savedTransforms[n.Name]
	switch {
	case in.Port < len(saved.Feeds):
		return saved.Feeds[in.Port], true
	case !u.old.Unknown.Feeds:
		return Feed{}, false
	case saved.StageOrigins != nil:
		return Feed{Origins: saved.StageOrigins[in.Port]}, true
	}
	return Feed{}, !hasStage(n) && (!n.IsSink || saved.Description != "" || u.old.Unknown.Descriptions)
}

// summarizedHistory is [planner.historyOf] without the graph.
func (u *planner) summarizedHistory(in *Input) inputHistory {
	saved, _ := u.savedFeed(in.Consumer)
	if slices.Equal(saved.Origins, in.feed().Origins) {
		saved.Origins = nil // they may still differ from in.Origins, which end at calls to services
	}
	return inputHistory{Has: u.hasRun, Origins: saved.Origins, Labels: saved.Revisions}
}

// hasEditedFeed reports whether the SQL between the input and one of its existing tables has changed.
func (u *planner) hasEditedFeed(in *Input) bool {
	saved, _ := u.savedFeed(in.Consumer)
	isEdited := func(table string) bool { return saved.Logic[table] != in.feed().Logic[table] }
	return !u.old.Unknown.Logic && slices.ContainsFunc(saved.Origins, isEdited)
}

// whyInputHasMoved detects swapped parts if their operators are unknown. It returns a reason if an input now has the
// origins that a similar transform had.
func (u *planner) whyInputHasMoved(in *Input) *Note {
	n := in.Node
	hadOrigins := func(t *Transform) bool {
		saved := u.savedTransforms[t.Name]
		return saved.HasStage && slices.Equal(saved.StageOrigins[in.Port], n.Feeds[in.Port].Origins)
	}
	if !u.old.Unknown.Operators || hadOrigins(&n.Transform) || !slices.ContainsFunc(familyOf(n.Transform, u.current), hadOrigins) {
		return nil
	}
	return note(MovedParts)
}

// addFeedOrigins is like [planner.savedUpstream], for a record that has feeds in place of the graph.
func (u *planner) addFeedOrigins(upstream map[string]bool, name string) {
	for _, feed := range u.savedTransforms[name].Feeds {
		for _, origin := range feed.Origins {
			if !upstream[origin] {
				upstream[origin] = true
				u.addFeedOrigins(upstream, origin)
			}
		}
	}
}
