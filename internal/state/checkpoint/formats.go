package checkpoint

// A checkpoint always has the newest format. Its state may still have entries of earlier ones, because an entry is migrated
// only when it changes. Each form can therefore be told from its bytes, and no reader consults the number.
const (
	oldestFormat = 2
	// Format is the number in every new manifest, and the last one in [Formats].
	Format = 9
)

// A FormatChange is a one-way change to the stored form of checkpoints.
type FormatChange struct {
	Number int
	// Sample names the archive in testing/promises/testdata whose checkpoint has the new form.
	Sample string
}

// Formats lists the formats that this release reads. To add one, append it, raise [Format], and record its sample.
var Formats = []FormatChange{
	// The first format that was released.
	{2, "15d1c06/windows"},
	// A manifest can say that the job was draining.
	{3, "15d1c06/draining"},
	// Large state is stored in pieces: segments, value chunks, journals, sort indexes and chunked side inputs.
	{4, "6fe4480/large"},
	// A manifest can have a PartialAdvance.
	{5, "ae5e195/midway"},
	// Lists that are read by key have value chunks and inline chunks.
	{6, "7604610/lists"},
	// Keys with one cell are short rows, and large prepared output is in a file. A long row becomes short when it changes.
	{7, "defe77c6/tables"},
	// Expiring values are short rows too. A restore deletes their index of due times, and sweeps rewrite their long rows.
	{8, "defe77c6/sequences"},
	// The state of a SQL join is in pages, whatever its plan version. A ledger can have a log, and abridged rows.
	// The waiting rows of OVER can be in the windows of their seconds.
	{9, "a1d8d851/windows"},
}
