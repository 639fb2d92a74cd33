package payload

// CutPosition exports cutMessageIndexes.
var CutPosition = cutMessageIndexes

// MessagesOf returns the names and message indexes of the messages in a .proto file.
func MessagesOf(schema string) (names []string, positions [][]int) {
	for _, m := range messagesOf(schema) {
		names, positions = append(names, m.name), append(positions, m.position)
	}
	return names, positions
}
