package blocks

// LogWithHeader returns a log without state.
func LogWithHeader(identity []byte) []byte {
	return appendLengthPrefixed(nil, appendIdentity(appendTimes(nil, TaskTimes{}), identity, nil))
}
