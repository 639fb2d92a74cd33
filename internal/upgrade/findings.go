package upgrade

import "slices"

// This file judges what key groups find when they compare the digests that they keep with another program.

// A FunctionCheck is the result of checking the functions between tables and their consumers.
type FunctionCheck struct {
	// Untapped describes the consumers that digests do not cover, and Replayed the differences that key groups have found.
	Untapped, Replayed []Finding
}

// A Finding is a difference in the input of a consumer, or a reason why none could be found.
type Finding struct {
	Consumer string
	Reason   Reason
	// Origin names the table or transform that the reason refers to, if any.
	Origin string
	// Failure is the error of [FailsOnStoredRow]. WasProcessed is set if the old program is known to have accepted that row.
	Failure      string
	WasProcessed bool
}

func (u *planner) reasonOf(f Finding) *Note {
	var args []Arg
	if f.Origin != "" {
		args = append(args, u.mention(f.Origin))
	}
	if f.Failure != "" {
		args = append(args, Text(f.Failure))
	}
	return note(f.Reason, args...)
}

// DecideFindings is [Decide] for a key group that is opened after its job has been accepted.
func DecideFindings(job *Job, findings []Finding, can Capabilities) Decision {
	return Decide(job.Unedited(), job, Evidence{Functions: &FunctionCheck{Replayed: findings}}, can)
}

// findings returns the findings about the consumer.
func (s subject) findings() []Finding {
	check := s.evidence.Functions
	if check == nil || !s.hasRun(s.in.Node) {
		return nil
	}
	untapped := check.Untapped
	if s.old.LacksDigests {
		untapped = nil
		if slices.ContainsFunc(s.in.Origins, func(c *Collection) bool { return c.Retracts }) {
			untapped = []Finding{{Consumer: s.in.Node.Name, Reason: NoDigestsInVersion}}
		}
	}
	return slices.DeleteFunc(slices.Concat(untapped, check.Replayed), func(f Finding) bool { return f.Consumer != s.in.Node.Name })
}

// hasProvenEdit is [subject.hasOtherDigests] for the digests that are stored with the tables.
func (s subject) hasProvenEdit() bool { return s.provenEdit() != nil }

// provenEdit returns the reason why the consumer is known to hold other rows than the program would retract, or nil.
func (s subject) provenEdit() *Note {
	for _, f := range s.findings() {
		if f.provesEdit(s.in.Node) {
			return s.reasonOf(f)
		}
	}
	return nil
}

func (f Finding) provesEdit(consumer *Node) bool {
	switch f.Reason {
	case OtherRowsOf, OtherResults, EditedSQL, WouldMissRows:
		return true
	case FailsOnStoredRow:
		return f.WasProcessed
	case OtherValuesOf: // SQL is deterministic, so the sink has other columns
		return dependsOnlyOnSQL(consumer)
	}
	return false
}

// inconclusiveFinding applies if the key groups could neither prove nor exclude an edit.
func (s subject) inconclusiveFinding() *Note {
	all := s.findings()
	if len(all) == 0 {
		return nil
	}
	n := s.in.Node
	f := all[len(all)-1] // the result of a replay is the most specific

	// With the same keys, later changes still replace the right rows.
	hasOtherValues := f.Reason == OtherValuesOf || f.Reason == OtherRowsWithUnknownKeys
	switch {
	case !hasOtherValues && dependsOnlyOnSQL(n) && s.hasSameQuery(n):
		// There is no function to check.
		return nil
	case s.can.ForSavepoint:
		return note(SavepointIsUnverified, s.reasonOf(f), note(StartWithoutSavepointAdvice, Text(n.flagName())))
	case hasOtherValues:
		return note(KeepsFormerValues, s.reasonOf(f))
	}
	return note(UncheckedByWorkers, s.reasonOf(f))
}
