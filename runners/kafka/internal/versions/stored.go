package versions

import (
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/upgrade"
)

// This file reads a version as package upgrade needs it.

// read returns the record of the job that has recorded v. The argument is its successor.
func (v *Version) read(job *upgrade.Job) (old *upgrade.Stored, err error) {
	if v.Description == nil {
		old, err = v.readSummaries(job)
	} else {
		old, err = v.readDescription()
	}
	if err != nil {
		return nil, err
	}
	old.Program = v.Program
	old.Executable = identityOf(v.Program)
	old.LacksDigests = v.Program == ""
	return old, nil
}

func (v *Version) readDescription() (*upgrade.Stored, error) {
	old, err := v.Description.Read()
	if err != nil {
		return nil, err
	}
	if v.currentNames != nil {
		old = old.WithNames(v.currentNames)
	}
	for i := range old.Transforms {
		t := &old.Transforms[i]
		v.addSinkNames(t)
		if stage := v.StageIndex(t.Name); stage >= 0 {
			header, err := blocks.ReadIdentity(v.Stages[stage].Identity)
			if err != nil {
				return nil, err
			}
			t.Alike = header.Alike
			t.HasSideInputs = header.HasSideInputs
		}
	}
	return old, nil
}
