package checkpoint

import "github.com/millrace/millrace/internal/resolved"

// A History records what a transform has received, so that a later version of the pipeline can tell whether the
// transform's state is still correct. It is optional: older versions neither save nor read it.
type History struct {
	// Tables describes the inputs of the transform that derive from tables.
	Tables []TableInput `json:"tables,omitempty"`
	// Revisions holds the labels of model.Revision on the transform and its composites.
	Revisions []string `json:"revisions,omitempty"`
	// Unopened is set for a sink that was added by an upgrade, and has not received anything yet.
	Unopened bool `json:"unopened,omitempty"`
	// Retains is set for a table that still has its rows after its input has ended.
	Retains bool `json:"retains,omitempty"`
	// ZonedTimes is set for a table that has stored a time without the rules of its zone.
	ZonedTimes bool `json:"zonedTimes,omitempty"`
	// ZonesChecked is set for a table with times if ZonedTimes is known. Older versions and the Kafka runner omit both.
	ZonesChecked bool `json:"zonesChecked,omitempty"`
	// Partial is set if the transform has missed input, because an upgrade added it.
	Partial *Partial `json:"partial,omitempty"`
	// Logic is the digest of the expressions that a stateless transform of an SQL statement evaluates.
	Logic string `json:"logic,omitempty"`
	// SQL is set for a source, sink or stateful transform that an SQL statement has added.
	SQL *Operator `json:"sql,omitempty"`
	// Destination is set for a sink that mirrors a table.
	Destination *Destination `json:"destination,omitempty"`
	// Inferred is set for a transform that reads or writes an SQL table whose columns come from a database.
	Inferred *resolved.Schema `json:"inferred,omitempty"`
	// PlanVersion is the version of the SQL plan that has added the transform, or 0.
	PlanVersion int `json:"planVersion,omitempty"`
}

// A Destination identifies the external table of a mirror. See package mirror.
type Destination struct {
	Location string   `json:"location"`
	Server   string   `json:"server,omitempty"`
	Key      []string `json:"key,omitempty"`
	// Columns has the column of each field of a row, or is empty.
	Columns []string `json:"columns,omitempty"`
	// Exclusive is set if the job was declared to be the only writer.
	Exclusive bool `json:"exclusive,omitempty"`
	// Unverified is set if the table must be compared with the result, or differed at the last comparison.
	Unverified bool `json:"unverified,omitempty"`
	// Restored is set if the state was copied from another checkpoint or is drained, and the table has not matched the
	// result since. The table may then have right rows from input that the state has not read.
	Restored bool `json:"restored,omitempty"`
}

// A TableInput describes an input that derives from tables.
type TableInput struct {
	Port int `json:"port"`
	// Revisions holds the labels of model.Revision on the way from the tables to the input, quoted.
	Revisions string `json:"revisions,omitempty"`
	// Pending is set while an upgrade is delivering corrections. Rewrite is set if these include unchanged rows.
	Pending bool  `json:"pending,omitempty"`
	Rewrite bool  `json:"rewrite,omitempty"`
	Taps    []Tap `json:"taps,omitempty"`
	// Loading is set while the pending corrections wait for the sources to load.
	Loading bool `json:"loading,omitempty"`
	// Checks holds the digests of the taps that only detect changes. It is absent from the checkpoints of older versions.
	Checks []Tap `json:"checks,omitempty"`
	// Stale, if not empty, is the reason why the input needed a rebuild or correction that it has not had.
	Stale string `json:"stale,omitempty"`
	// Unverified, if not empty, is the reason why an earlier edit could not be checked, together with the remedy.
	Unverified string `json:"unverified,omitempty"`
}

// A Tap is the digest of the rows that have reached an input on one path. See engine.Digest.
type Tap struct {
	Rows   int64  `json:"rows"`
	Sum    uint64 `json:"sum,string"`
	Sample uint64 `json:"sample,string"`
	// From holds the names of the tables, quoted.
	From string `json:"from,omitempty"`
	// Schema is the schema of the rows.
	Schema string `json:"schema"`
	// Ledger is the ID with which the stored keys of the rows start, or 0 if the rows are not stored. The IDs of ledgers
	// start at [FirstLedgerID].
	Ledger uint32 `json:"ledger,omitempty"`
	// UnhashedKeys is set if the stored rows have the sink's own key, which the digest omits.
	UnhashedKeys bool `json:"unhashedKeys,omitempty"`
	// IsAbridged is set if the ledger has only the key columns and a digest of each row.
	IsAbridged bool `json:"abridged,omitempty"`
}

// FirstLedgerID separates the IDs of ledgers from those of state cells. Versions that do not know ledgers never
// allocate such an ID.
const FirstLedgerID = 1 << 31

// A Partial describes the input that a transform has missed.
type Partial struct {
	// Until is the start, in microseconds, of the last window that may be incomplete.
	Until int64 `json:"until"`
	// Withhold is set if the results of incomplete windows are not emitted.
	Withhold bool `json:"withhold,omitempty"`
}
