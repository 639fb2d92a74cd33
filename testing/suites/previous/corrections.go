package main

// lastRelease is the default of -old. After a release, set it to that commit, and empty the list of corrections.
const lastRelease = "96451ea7"

// A correction is an intended difference from the last release.
type correction struct {
	cases   string // a regular expression for the start of their names
	verdict verdict
	reason  string
}

// corrections applies only if -old is the last release.
var corrections = []correction{}
