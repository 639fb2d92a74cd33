package runners

// A SQLReport describes the SQL statements of a pipeline.
type SQLReport struct {
	Statements []StatementReport `json:"statements"`
	// Titles maps the name of each source, stateful transform and sink of those statements to its description in their
	// terms, such as "sum(cents) GROUP BY shop of orders in INSERT INTO totals".
	Titles map[string]string `json:"titles"`
}

// A StatementReport describes an INSERT, a materialized view or a query.
type StatementReport struct {
	Title string `json:"title"`
	// Text is the statement, preceded by the views that the script has created since the previous one.
	Text string `json:"text"`
	// Plan is the text of EXPLAIN.
	Plan string `json:"plan"`
	// Target is the name of the table, materialized view, file or query that has the result.
	Target string `json:"target,omitempty"`
	// Output is the name of the transform that writes or publishes the result. It is empty if Go code receives the result.
	Output string `json:"output,omitempty"`
}
