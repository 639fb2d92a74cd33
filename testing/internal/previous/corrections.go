package main

// lastRelease is the default of -old. After a release, set it to that commit, and empty the list of corrections.
const lastRelease = "7ced5bcc"

// A correction is an intended difference from the last release.
type correction struct {
	cases   string // a regular expression for the start of their names
	verdict verdict
	reason  string
}

// corrections applies only if -old is the last release. These intended changes need no entry:
//
//   - Table aggregates and joins no longer thrash, joins keep a good order, and Do does not hold all rows of an element.
//     They only use less time or memory.
//   - A mostly numeric column causes a warning. Logs are not compared.
//   - Parquet statistics that are known to be wrong are ignored. No case has a file of another writer.
//   - FilterByTime and conditions on now() expire the right rows. No case reads the clock.
var corrections = []correction{
	{`csv/(line-breaks|rows-in-cells|rare-breaks)/`, differentAnswer, "a CSV file is no longer split inside a quoted cell"},
	{`csv/(line-breaks|rows-in-cells|rare-breaks)/`, newlyAccepted, "a CSV file is no longer split inside a quoted cell"},
	{`panes/(without-merge|with-offset)/fixed/(early|periodic)`, differentAnswer, "under a trigger, a user's combiner is pre-aggregated only if it opts in"},
	{`(panes|table)/reduce-in-place/`, differentAnswer, "the function of Reduce may modify its first argument"},
	{`values/dotted-dates/try-cast`, differentAnswer, "try_cast does not guess the order of day and month"},
	{`values/.*/copy-parquet`, newlyAccepted, "COPY writes an inferred numeric column to Parquet"},
	{`values/.*/copy-jsonl`, newlyAccepted, "jsonl is the name of a format"},
	{`query/.*/union-of-totals`, differentAnswer, "UNION ALL prints its branches in their written order"},
}
