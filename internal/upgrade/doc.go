// Package upgrade decides what an edit of a program does to the state and the results of a stored job, on every runner.
//
// A runner takes these steps:
//
//  1. Package describe turns the pipeline into a [Job], and the runner reads its own record into a [Stored].
//  2. [Match] finds the current name of each stored transform, and the runner applies those names to its record.
//  3. The runner gathers the [Evidence] that takes the program's code or the state, such as a replay of the tables.
//  4. [Decide] returns a [Decision]. The runner carries it out, and package explain words its notes.
//
// To add a rule, add a function to one of the lists: [stateRules] if saved state cannot be restored, [causeRules] if an
// input is stale, and [unverifiedRules] if it may be. Use [editRules] if later starts must keep the note. The lists serve
// all runners, and [Capabilities] choose between rebuilding a stale input and refusing it.
// State that the user allows to be dropped is still refused if input would be lost with it; see waiting.go.
// A record without a description admits no edit; see undescribed.go.
// Declare a new [Reason] in reasons.go, with its text.
//
// Invariant: a decision depends only on the arguments of Decide, which does not modify them. This package imports no
// engine, checkpoint or runner.
package upgrade
