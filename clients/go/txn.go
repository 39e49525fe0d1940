package zetcd

import "context"

// Operation is a request that can be part of a transaction. See [OpGet], [OpPut], [OpDelete] and [TxnRequest].
type Operation interface {
	Message
	operation()
}

// OperationResponse is the response to an [Operation], for example a *RangeResponse.
type OperationResponse interface {
	Message
	operationResponse()
}

// Txn is a transaction builder. For example:
//
//	response, err := client.Txn().
//		If(zetcd.Value("name").Equal("old")).
//		Then(zetcd.OpPut("name", "new")).
//		Commit(ctx)
type Txn struct {
	client  *Client
	request TxnRequest
}

// Txn starts building a transaction. Nothing is sent until Commit is called.
func (c *Client) Txn() *Txn { return &Txn{client: c} }

// If adds conditions to the transaction. The operations passed to Then run only if all conditions are true.
func (t *Txn) If(conditions ...Compare) *Txn {
	t.request.Compare = append(t.request.Compare, conditions...)
	return t
}

// Then adds operations to run if all conditions are true.
func (t *Txn) Then(operations ...Operation) *Txn {
	t.request.Success = append(t.request.Success, operations...)
	return t
}

// Else adds operations to run if any condition is false.
func (t *Txn) Else(operations ...Operation) *Txn {
	t.request.Failure = append(t.request.Failure, operations...)
	return t
}

// Commit executes the transaction. The Succeeded field of the response reports which branch was taken.
func (t *Txn) Commit(ctx context.Context) (*TxnResponse, error) { return Do(ctx, t.client, &t.request) }

// Field selects one of a key's fields for comparison with a value of type V.
type Field[V int64 | string] struct {
	key    string
	target CompareTarget
}

// Version selects the key's version, which is the number of puts since its creation, or 0 if it does not exist.
func Version(key string) Field[int64] { return Field[int64]{key, CompareTargetVersion} }

// CreateRevision selects the revision at which the key was created. The revision is 0 if the key does not exist.
func CreateRevision(key string) Field[int64] { return Field[int64]{key, CompareTargetCreate} }

// ModRevision selects the revision at which the key was last modified. The revision is 0 if the key does not exist.
func ModRevision(key string) Field[int64] { return Field[int64]{key, CompareTargetMod} }

// LeaseOf selects the ID of the key's lease. The ID is 0 if the key has no lease.
func LeaseOf(key string) Field[int64] { return Field[int64]{key, CompareTargetLease} }

// Value selects the key's value.
func Value(key string) Field[string] { return Field[string]{key, CompareTargetValue} }

// Equal returns a condition that is true if the field is equal to value.
func (f Field[V]) Equal(value V) Compare { return f.compare(CompareResultEqual, value) }

// NotEqual returns a condition that is true if the field is not equal to value.
func (f Field[V]) NotEqual(value V) Compare { return f.compare(CompareResultNotEqual, value) }

// Greater returns a condition that is true if the field is greater than value.
func (f Field[V]) Greater(value V) Compare { return f.compare(CompareResultGreater, value) }

// Less returns a condition that is true if the field is less than value.
func (f Field[V]) Less(value V) Compare { return f.compare(CompareResultLess, value) }

func (f Field[V]) compare(result CompareResult, value V) Compare {
	found := Compare{Result: result, Target: f.target, Key: []byte(f.key)}
	switch value := any(value).(type) {
	case int64:
		found.Operand.Int = value
	case string:
		found.Operand.Bytes = append([]byte{}, value...)
	}
	return found
}
