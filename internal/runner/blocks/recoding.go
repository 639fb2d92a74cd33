package blocks

import "github.com/millrace/millrace/internal/engine"

// RecodingCoder returns a coder that decodes record batches written by an earlier pipeline version and migrates them to
// the current types; see [engine.NewMigratingCoder]. The savedIdentity argument is the stage's [Compatibility.Identity]
// in the earlier version.
func (j *Job) RecodingCoder(stage int, c engine.BatchCoder, savedIdentity []byte) (engine.BatchCoder, error) {
	previous, err := decodeIdentity(savedIdentity)
	if err != nil {
		return nil, err
	}
	head := j.Plan.Stages[stage].Head
	previous, _ = previous.withName(head.Name)
	return engine.NewMigratingCoder(head, c, previous.savedSchemas)
}
