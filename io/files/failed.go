package files

import (
	"github.com/millrace/millrace/io/internal/failedfiles"
	"github.com/millrace/millrace/model"
)

// A FailedFile is a file that a ReadAll could not read to its end.
type FailedFile struct {
	// Name is the element that named the file, and the key of its rows.
	Name string
	// Cause is the text of the error, as one line of at most 2,000 characters.
	Cause string
	// Rows is the number of rows, including bad rows, that were emitted before the failure. They are not retracted.
	// Rows is [UnknownRows] if the job resumed within the file from a position without a count, as earlier releases stored it.
	Rows int64
}

// UnknownRows is the Rows of a [FailedFile] whose emitted rows cannot be counted.
const UnknownRows = -1

// FailedFiles collects the files that a ReadAll cannot read, so that the job continues with the other files. Declare
// one per ReadAll, pass its To as an option, and then use its Collection:
//
//	var failed files.FailedFiles
//	rows := csvio.ReadAll(names, csvio.Options[Sale]{}, failed.To())
//	jsonio.Write(failed.Collection(), "out/failed", jsonio.WriteOptions{})
//
// A file fails if it is missing, is not a regular file, is corrupt, changes while it is read, or has an invalid header
// or a row that no BadRows collects. A failed file has the timestamp of its name. A failure of the store, such as an
// outage or denied access to a bucket, fails the job instead.
//
// An upgrade can add or remove the option, because it does not change the state.
//
// An empty name is collected, as is a file that disappears midway, even with AllowNoFiles. An empty text, CSV or JSON
// file has no rows, but an empty Parquet or .gz file counts as truncated.
type FailedFiles struct{ output failedfiles.Output }

// To returns the option that sends failed files to f.
func (f *FailedFiles) To() model.Option {
	return model.Requesting(failedfiles.Request{To: &f.output})
}

// Collection returns the failed files. Call it after ReadAll.
func (f *FailedFiles) Collection() model.PCollection[FailedFile] {
	if f.output.Pipeline == nil {
		panic("millrace: FailedFiles is not attached to a ReadAll; pass its To() as an option before calling Collection")
	}
	return model.OutputOf[FailedFile](f.output.Pipeline, f.output.Node, failedfiles.Port)
}
