package distributed

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/upgrade"
)

// A jobRecord describes the program that has last run a job. Flink has no state for a whole job, so each split group of an
// unbounded source saves a copy. Its JSON encoding is a stored format.
type jobRecord struct {
	Program string `json:"program"`
	// SavedAt identifies the newest copy, in Unix milliseconds. A group whose splits have ended keeps an old one.
	SavedAt int64 `json:"savedAt"`
	// Exposed has an entry for each consumer; see [upgrade.Job.ExposedConsumers].
	Exposed map[string]bool `json:"exposed,omitempty"`
	// Unverified is as in [tableRecord], for the consumers that digests do not cover.
	Unverified []string          `json:"unverified,omitempty"`
	Inferred   []resolved.Schema `json:"inferred,omitempty"`
}

// jobRecordMagic precedes the JSON of a record, and a checksum follows it. A program can thereby find the record in the files
// of a savepoint, whose format is internal to Flink. The record cannot be in a file of its own: Flink takes savepoints and
// checkpoints without the submitting process, and tells a worker neither when nor where.
const jobRecordMagic = "\xff\x00millrace job\x00\xff"

func (r jobRecord) encode() []byte {
	text, _ := json.Marshal(r) // strings and integers always have an encoding
	return binary.BigEndian.AppendUint32(fnapi.AppendBytes([]byte(jobRecordMagic), text), crc32.ChecksumIEEE(text))
}

// keepNewest replaces r with any newer record in data.
func (r *jobRecord) keepNewest(data []byte) {
	for _, candidate := range bytes.Split(data, []byte(jobRecordMagic))[1:] {
		text, rest, err := fnapi.CutBytes(candidate)
		if err != nil || len(rest) < crc32.Size || binary.BigEndian.Uint32(rest) != crc32.ChecksumIEEE(text) {
			continue
		}
		var found jobRecord
		if json.Unmarshal(text, &found) == nil && found.SavedAt >= r.SavedAt {
			*r = found
		}
	}
}

// updateJobRecord compares this program with the record of a split group, and replaces the record.
func (b *unboundedReadBundle) updateJobRecord(g int) error {
	if !b.payload.HasRecords {
		return nil
	}
	encoded, err := readStateLog(b.bundle, b.bundle.recordBag(b.transformID, g))
	if err != nil {
		return err
	}
	var saved jobRecord
	saved.keepNewest(encoded)
	now := jobRecord{
		Program: b.w.program(), SavedAt: max(floorMillis(b.w.now()), saved.SavedAt+1),
		Exposed: b.w.unverified.described().ExposedConsumers(), Inferred: resolved.RecordOf(b.w.job.Plan.Pipeline).Schemas,
	}

	// A group that receives its first splits has no record either, but an earlier release has not run it.
	hasRun := saved.Program != "" || b.payload.Restored && len(b.splitGroupsToRead[g]) == 0
	var findings []upgrade.Finding
	if hasRun && saved.Program != now.Program {
		findings = upgrade.AffectedByEdits(uncheckedConsumers(b.w.job), saved.Exposed, now.Exposed)
	}
	now.Unverified, err = b.bundle.applyFindings(b.transformID, findings, saved.Unverified, b.payload.AllowPartial)
	if err != nil {
		return err
	}
	b.bundle.replaceRecord(b.transformID, g, now.encode())
	return nil
}

// uncheckedConsumers returns a finding for each consumer whose functions no key group checks. A table with bounded input is
// not opened again after that input has ended.
func uncheckedConsumers(job *blocks.Job) []upgrade.Finding {
	findings := digests.Untapped(job)
	for _, t := range digests.Tables(job) {
		table := t.Stage.Head
		if table.Outputs[0].Unbounded {
			continue
		}
		for _, r := range t.Readers {
			findings = append(findings, upgrade.Finding{Consumer: r.Node.Name, Reason: upgrade.ReleasedRows, Origin: table.Name})
		}
	}
	return findings
}
