package lineage

import "strings"

// HelperSuffix follows the name of a sink in the names of the transforms that prepare its input.
const HelperSuffix = " by key/"

// HelperOwner returns the name of the sink or changelog that the named transform is a helper of, if it is a helper.
func HelperOwner(name string) (owner string, isHelper bool) {
	owner, _, isHelper = strings.Cut(name, HelperSuffix)
	return owner, isHelper
}
