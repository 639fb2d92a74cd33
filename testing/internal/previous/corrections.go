package main

// lastRelease is the default of -old. After a release, set it to that commit, and empty the list of corrections.
const lastRelease = "defe77c6"

// A correction is an intended difference from the last release.
type correction struct {
	cases   string // a regular expression for the start of their names
	verdict verdict
	reason  string
}

// corrections applies only if -old is the last release.
var corrections = []correction{
	{"values/[a-z]+/infer", differentAnswer, "a marker such as unknown is NULL, and no longer makes its column text"},
	{"values/(dates|dotted-dates|times)/infer", newRefusal, "times with a few other words are no longer compared as text"},
	{"values/dotted-dates/", differentAnswer, "31.01.2024 is inferred as a date, and no longer as text"},
	{"values/dotted-dates/try-cast", newRefusal, "a failed formula among dates needs null_values, because the column is no longer text"},
}
