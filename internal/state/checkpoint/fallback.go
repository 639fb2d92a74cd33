package checkpoint

import (
	"fmt"
	"slices"
)

// A Fallback describes a state directory or storage location whose latest checkpoint is missing or corrupt.
type Fallback struct {
	// To is the checkpoint that would be restored instead, or nil for a start from scratch.
	To *Manifest
}

func (f Fallback) String() string {
	if f.To == nil {
		return "the checkpoints were removed, so the job would start from scratch"
	}
	return fmt.Sprintf("the latest checkpoint is missing or corrupt, so the job would fall back to checkpoint %d", f.To.ID)
}

// checkFallback calls Options.AcceptFallback if necessary. The leftovers are those returned by listCheckpoints.
func (s *Store) checkFallback(notes []commitRecord, leftovers []string) error {
	var fallback Fallback
	isFallback := len(s.skippedCheckpoints) > 0
	if s.baseCheckpoint == nil {
		isFallback = hadCommitted(notes, leftovers)
	} else {
		fallback.To = s.baseCheckpoint.manifest
		isFallback = isFallback || hasCommittedAfter(notes, s.baseCheckpoint.id)
	}

	if !isFallback || s.opts.AcceptFallback == nil {
		return nil
	}
	return s.opts.AcceptFallback(fallback)
}

// hasCommittedAfter reports whether the records mention a checkpoint that is newer than the given one.
func hasCommittedAfter(notes []commitRecord, id uint64) bool {
	return slices.ContainsFunc(notes, func(n commitRecord) bool { return n.id > id })
}
