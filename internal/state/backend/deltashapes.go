package backend

// deltaStepListCache interns the lists of edit steps that occur in deltas against a [deltaBase]. Most deltas use one of
// a few lists, so the first lists seen are numbered, and are then encoded in one byte.
//
// If a delta's step list is cached, the delta ends with the list's number plus firstCachedStepListCode. Otherwise it ends
// with the steps and their count. A delta without steps is empty.
type deltaStepListCache struct {
	stepLists [][]byte
	// slots is a hash table of the cached step lists. Each slot holds a list's number plus 1, or 0 if it is empty. The
	// table is at most half full.
	slots [2 * firstCachedStepListCode]uint8
}

const (
	firstCachedStepListCode = 128
	// maxDeltaSteps is the maximum number of steps in a delta. The rest of the value is stored literally.
	maxDeltaSteps = 48
)

// appendSteps appends the trailer of a delta-encoded value: its list of edit steps, or that list's cache number.
func (s *deltaStepListCache) appendSteps(dst, steps []byte) []byte {
	if len(steps) == 0 {
		return dst
	}
	var at uint8
	for _, step := range steps {
		at = at*31 + step
	}
	for ; s.slots[at] != 0; at++ {
		if number := s.slots[at] - 1; string(s.stepLists[number]) == string(steps) {
			return append(dst, firstCachedStepListCode+number)
		}
	}
	if len(s.stepLists) == firstCachedStepListCode {
		return append(append(dst, steps...), byte(len(steps)))
	}
	s.stepLists = append(s.stepLists, append([]byte(nil), steps...))
	s.slots[at] = uint8(len(s.stepLists))
	return append(dst, firstCachedStepListCode+s.slots[at]-1)
}

// cutSteps decodes the trailer written by appendSteps.
func (s *deltaStepListCache) cutSteps(difference []byte) (operands, steps []byte) {
	if len(difference) == 0 {
		return nil, nil
	}
	end := len(difference) - 1
	n := int(difference[end])
	if n >= firstCachedStepListCode {
		return difference[:end], s.stepLists[n-firstCachedStepListCode]
	}
	return difference[:end-n], difference[end-n : end]
}
