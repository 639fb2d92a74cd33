package upgrade

import "slices"

// This file determines which tables of a checkpoint can be replayed, and compares a replay with the saved digests.

// whyNotReplayable returns the reason why the checkpoint lacks rows that an existing table has emitted, or nil.
func (u *planner) whyNotReplayable(table *Collection) *Note {
	n := table.Producer
	if table.Global && u.savedTransforms[n.Name].HasReleasedRows {
		return note(ReleasedRows, n.ref())
	}
	return nil
}

// isReadable reports whether the checkpoint has rows of a table that the pipeline can decode.
func (u *planner) isReadable(table *Collection) bool {
	n := table.Producer
	return table.Replayable && !u.isNew(n) && !u.hasVerdict(n, Refused, New) && u.whyNotReplayable(table) == nil
}

// isVerifiable reports whether a replay of the checkpoint gives all rows that reach an input's taps.
func (u *planner) isVerifiable(in *Input) bool {
	return len(in.Taps) > 0 && !slices.ContainsFunc(in.Origins, func(c *Collection) bool {
		return isTable(c) && !u.isNew(c.Producer) && !u.isReadable(c)
	})
}

// isRevised reports whether c is rebuilt because of a new [model.Revision]. Its consumers are then stale in any case, and
// their functions need not accept its old rows.
func (u *planner) isRevised(c *Collection) bool {
	return u.stale.isRebuilt(c.Producer) && slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		return in.Node == c.Producer && !u.isNew(in.Node) && u.savedRevisions(in) != in.revisions()
	})
}

// verifiable returns the inputs whose digests a replay of the checkpoint can compute, and the tables to replay. It also
// reports whether the upgrade needs those digests whatever the code does, because the graph has changed.
func (u *planner) verifiable() (inputs []*Input, tables []*Node, required bool) {
	for _, in := range u.job.Inputs {
		if !u.old.resumes() || !u.isVerifiable(in) || slices.ContainsFunc(in.Origins, u.isRevised) {
			continue
		}
		inputs = append(inputs, in)
		saved := u.savedInput(in)
		required = required || saved == nil || len(saved.Checks) != len(in.Checks) || len(u.stale) > 0
		for _, c := range in.Origins {
			if isTable(c) && u.isReadable(c) && !slices.Contains(tables, c.Producer) {
				tables = append(tables, c.Producer)
			}
		}
	}
	return inputs, tables, required
}

// digestsMatch reports whether an input's taps have the saved digests, or only their samples. It is true if a digest is
// missing.
func digestsMatch(in *Input, saved *TableInput, digests map[*Tap]Digest, samples bool) bool {
	var difference uint64
	for i, before := range saved.Taps {
		var now Digest
		if i < len(in.Taps) {
			digest, replayed := digests[in.Taps[i]]
			if !replayed {
				return true
			}
			now = digest
		}
		if samples {
			now.Sum, before.Sum = now.Sample, before.Sample
		}
		if difference += now.Sum - before.Sum; in.Mirror && difference != 0 { // each tap of a mirror has its own ledger
			return false
		}
	}
	return difference == 0
}

// checksMatch is like [digestsMatch], for the input's checks. It is true if the checkpoint has none.
func checksMatch(in *Input, saved *TableInput, digests map[*Tap]Digest, samples bool) bool {
	if len(saved.Checks) == 0 {
		return true
	}
	return digestsMatch(&Input{Taps: in.Checks}, &TableInput{Taps: saved.Checks}, digests, samples)
}

// retainsRows reports whether n is a table that has all its rows, and will keep them after its input has ended.
func (u *planner) retainsRows(n *Node) bool {
	return n.KeepsRowsAtEnd && (u.stale.isRebuilt(n) || u.whyNotReplayable(n.Outputs[0]) == nil)
}

// SamplesMatch reports whether a replay of the sampled key group gives the saved samples of an input.
func SamplesMatch(in *Input, saved *TableInput, digests map[*Tap]Digest) bool {
	return digestsMatch(in, saved, digests, true) && checksMatch(in, saved, digests, true)
}
