package blocks

import "github.com/millrace/millrace/internal/engine"

// RecodingCoder is [engine.NewMigratingCoder] for blocks that were sent to a stage while it had the given [Compatibility] Identity.
func (j *Job) RecodingCoder(stage int, c engine.BatchCoder, savedIdentity []byte) (engine.BatchCoder, error) {
	was, err := decodeIdentity(savedIdentity)
	if err != nil {
		return nil, err
	}
	head := j.Plan.Stages[stage].Head
	was, _ = was.withName(head.Name)
	return engine.NewMigratingCoder(head, c, was.savedSchemas)
}
