/* Made by tools/messages.py from protocol/schema.json: do not edit. */
/* clang-format off */
#include "messages.h"

#define FIELD(message, name, need, kind, shape, type) \
    {#name, kind, shape, need, offsetof(message, name), 0, type, nullptr}
#define ARRAY(message, name, need, kind, type) \
    {#name, kind, SHAPE_ARRAY, need, offsetof(message, name), offsetof(message, name##_count), type, nullptr}
#define ARRAY_OF_ANY(message, name, need, kind, ...) \
    {#name, kind, SHAPE_ARRAY, need, offsetof(message, name), offsetof(message, name##_count), nullptr, \
        (const int[]){__VA_ARGS__, 0}}

static const message_field fields_client_hello[] = {
    ARRAY(zetcd_client_hello, minors, OPTIONAL, KIND_INT, nullptr),
    ARRAY(zetcd_client_hello, features, OPTIONAL, KIND_STR, nullptr),
    FIELD(zetcd_client_hello, client, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_client_hello, token, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_client_hello = {"ClientHello", 120, sizeof(zetcd_client_hello), fields_client_hello, 4};

static const message_field fields_welcome[] = {
    FIELD(zetcd_welcome, minor, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    ARRAY(zetcd_welcome, features, REQUIRED, KIND_STR, nullptr),
    FIELD(zetcd_welcome, cluster_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, member_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, member_name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, session_id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, server_version, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, request_bytes_max, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, txn_ops_max, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, requests_inflight_max, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, ping_interval_ms, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, dead_after_ms, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_welcome, fence_secret, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_welcome = {"Welcome", 121, sizeof(zetcd_welcome), fields_welcome, 13};

static const message_field fields_fence_request[] = {
    FIELD(zetcd_fence_request, fence_secret, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_fence_request, last_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_fence_request, first_id, OPTIONAL, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_fence_request, revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_fence_request = {"FenceRequest", 18, sizeof(zetcd_fence_request), fields_fence_request, 4};

static const message_field fields_fence_response[] = {
    FIELD(zetcd_fence_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_fence_response, is_known, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    ARRAY(zetcd_fence_response, executed, OPTIONAL, KIND_UINT, nullptr),
};
const message_type type_fence_response = {"FenceResponse", 82, sizeof(zetcd_fence_response), fields_fence_response, 3};

static const message_field fields_error_body[] = {
    FIELD(zetcd_error_body, number, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_error_body, code, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_error_body, text, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_error_body, retry, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_error_body, detail, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_error_body = {"ErrorBody", 122, sizeof(zetcd_error_body), fields_error_body, 5};

static const message_field fields_go_away[] = {
    FIELD(zetcd_go_away, reason, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_go_away, reconnect_after_ms, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_go_away, first_unread_id, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_go_away = {"GoAway", 123, sizeof(zetcd_go_away), fields_go_away, 3};

static const message_field fields_key_value[] = {
    FIELD(zetcd_key_value, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_value, create_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_value, mod_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_value, version, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_value, value, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_value, lease, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_key_value = {"KeyValue", 0, sizeof(zetcd_key_value), fields_key_value, 6};

static const message_field fields_response_header[] = {
    FIELD(zetcd_response_header, revision, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_response_header, raft_term, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_response_header = {"ResponseHeader", 0, sizeof(zetcd_response_header), fields_response_header, 2};

static const message_field fields_range_request[] = {
    FIELD(zetcd_range_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, range_end, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, limit, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, sort_order, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, sort_target, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, serializable, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, keys_only, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, count_only, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, min_mod_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, max_mod_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, min_create_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_request, max_create_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_range_request = {"RangeRequest", 1, sizeof(zetcd_range_request), fields_range_request, 13};

static const message_field fields_range_response[] = {
    FIELD(zetcd_range_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_range_response, kvs, OPTIONAL, KIND_MESSAGE, &type_key_value),
    FIELD(zetcd_range_response, more, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_range_response, count, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_range_response = {"RangeResponse", 64, sizeof(zetcd_range_response), fields_range_response, 4};

static const message_field fields_put_request[] = {
    FIELD(zetcd_put_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_request, value, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_request, lease, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_request, prev_kv, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_request, ignore_value, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_request, ignore_lease, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_put_request = {"PutRequest", 2, sizeof(zetcd_put_request), fields_put_request, 6};

static const message_field fields_put_response[] = {
    FIELD(zetcd_put_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_put_response, prev_kv, OPTIONAL, KIND_MESSAGE, SHAPE_NULLABLE, &type_key_value),
};
const message_type type_put_response = {"PutResponse", 65, sizeof(zetcd_put_response), fields_put_response, 2};

static const message_field fields_put_ttl_request[] = {
    FIELD(zetcd_put_ttl_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_request, value, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_request, ttl, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_request, prev_kv, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_request, ignore_value, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_request, id, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_put_ttl_request = {"PutTTLRequest", 6, sizeof(zetcd_put_ttl_request), fields_put_ttl_request, 6};

static const message_field fields_put_ttl_response[] = {
    FIELD(zetcd_put_ttl_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_put_ttl_response, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_response, ttl, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_put_ttl_response, prev_kv, OPTIONAL, KIND_MESSAGE, SHAPE_NULLABLE, &type_key_value),
};
const message_type type_put_ttl_response = {"PutTTLResponse", 70, sizeof(zetcd_put_ttl_response), fields_put_ttl_response, 4};

static const message_field fields_delete_range_request[] = {
    FIELD(zetcd_delete_range_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_delete_range_request, range_end, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_delete_range_request, prev_kv, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_delete_range_request = {"DeleteRangeRequest", 3, sizeof(zetcd_delete_range_request), fields_delete_range_request, 3};

static const message_field fields_delete_range_response[] = {
    FIELD(zetcd_delete_range_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_delete_range_response, deleted, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    ARRAY(zetcd_delete_range_response, prev_kvs, OPTIONAL, KIND_MESSAGE, &type_key_value),
};
const message_type type_delete_range_response = {"DeleteRangeResponse", 66, sizeof(zetcd_delete_range_response), fields_delete_range_response, 3};

static const message_field fields_compare[] = {
    FIELD(zetcd_compare, result, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_compare, target, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_compare, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_compare, operand, OPTIONAL, KIND_OPERAND, SHAPE_ONE, nullptr),
    FIELD(zetcd_compare, range_end, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_compare = {"Compare", 0, sizeof(zetcd_compare), fields_compare, 5};

static const message_field fields_txn_request[] = {
    ARRAY(zetcd_txn_request, compare, OPTIONAL, KIND_MESSAGE, &type_compare),
    ARRAY_OF_ANY(zetcd_txn_request, success, OPTIONAL, KIND_ANY, 1, 2, 3, 4),
    ARRAY_OF_ANY(zetcd_txn_request, failure, OPTIONAL, KIND_ANY, 1, 2, 3, 4),
};
const message_type type_txn_request = {"TxnRequest", 4, sizeof(zetcd_txn_request), fields_txn_request, 3};

static const message_field fields_txn_response[] = {
    FIELD(zetcd_txn_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_txn_response, succeeded, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    ARRAY_OF_ANY(zetcd_txn_response, responses, OPTIONAL, KIND_ANY, 64, 65, 66, 67),
};
const message_type type_txn_response = {"TxnResponse", 67, sizeof(zetcd_txn_response), fields_txn_response, 3};

static const message_field fields_compaction_request[] = {
    FIELD(zetcd_compaction_request, revision, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_compaction_request, physical, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_compaction_request = {"CompactionRequest", 5, sizeof(zetcd_compaction_request), fields_compaction_request, 2};

static const message_field fields_compaction_response[] = {
    FIELD(zetcd_compaction_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_compaction_response = {"CompactionResponse", 68, sizeof(zetcd_compaction_response), fields_compaction_response, 1};

static const message_field fields_lease_grant_request[] = {
    FIELD(zetcd_lease_grant_request, ttl, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_grant_request, id, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_lease_grant_request = {"LeaseGrantRequest", 10, sizeof(zetcd_lease_grant_request), fields_lease_grant_request, 2};

static const message_field fields_lease_grant_response[] = {
    FIELD(zetcd_lease_grant_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_lease_grant_response, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_grant_response, ttl, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_lease_grant_response = {"LeaseGrantResponse", 74, sizeof(zetcd_lease_grant_response), fields_lease_grant_response, 3};

static const message_field fields_lease_revoke_request[] = {
    FIELD(zetcd_lease_revoke_request, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_lease_revoke_request = {"LeaseRevokeRequest", 11, sizeof(zetcd_lease_revoke_request), fields_lease_revoke_request, 1};

static const message_field fields_lease_revoke_response[] = {
    FIELD(zetcd_lease_revoke_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_lease_revoke_response = {"LeaseRevokeResponse", 75, sizeof(zetcd_lease_revoke_response), fields_lease_revoke_response, 1};

static const message_field fields_lease_keep_alive_request[] = {
    FIELD(zetcd_lease_keep_alive_request, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_lease_keep_alive_request = {"LeaseKeepAliveRequest", 12, sizeof(zetcd_lease_keep_alive_request), fields_lease_keep_alive_request, 1};

static const message_field fields_lease_keep_alive_response[] = {
    FIELD(zetcd_lease_keep_alive_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_lease_keep_alive_response, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_keep_alive_response, ttl, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_lease_keep_alive_response = {"LeaseKeepAliveResponse", 76, sizeof(zetcd_lease_keep_alive_response), fields_lease_keep_alive_response, 3};

static const message_field fields_lease_time_to_live_request[] = {
    FIELD(zetcd_lease_time_to_live_request, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_time_to_live_request, keys, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_lease_time_to_live_request = {"LeaseTimeToLiveRequest", 13, sizeof(zetcd_lease_time_to_live_request), fields_lease_time_to_live_request, 2};

static const message_field fields_lease_time_to_live_response[] = {
    FIELD(zetcd_lease_time_to_live_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_lease_time_to_live_response, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_time_to_live_response, ttl, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_time_to_live_response, granted_ttl, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    ARRAY(zetcd_lease_time_to_live_response, keys, OPTIONAL, KIND_BIN, nullptr),
};
const message_type type_lease_time_to_live_response = {"LeaseTimeToLiveResponse", 77, sizeof(zetcd_lease_time_to_live_response), fields_lease_time_to_live_response, 5};

const message_type type_lease_leases_request = {"LeaseLeasesRequest", 14, sizeof(zetcd_lease_leases_request), nullptr, 0};

static const message_field fields_lease_leases_response[] = {
    FIELD(zetcd_lease_leases_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_lease_leases_response, leases, OPTIONAL, KIND_INT, nullptr),
};
const message_type type_lease_leases_response = {"LeaseLeasesResponse", 78, sizeof(zetcd_lease_leases_response), fields_lease_leases_response, 2};

static const message_field fields_watch_create_request[] = {
    FIELD(zetcd_watch_create_request, stream_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, range_end, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, start_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, progress_notify, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    ARRAY(zetcd_watch_create_request, filters, OPTIONAL, KIND_INT, nullptr),
    FIELD(zetcd_watch_create_request, prev_kv, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, watch_id, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, fragment, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_create_request, need_leader, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_watch_create_request = {"WatchCreateRequest", 20, sizeof(zetcd_watch_create_request), fields_watch_create_request, 10};

static const message_field fields_watch_cancel_request[] = {
    FIELD(zetcd_watch_cancel_request, stream_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_cancel_request, watch_id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_watch_cancel_request = {"WatchCancelRequest", 21, sizeof(zetcd_watch_cancel_request), fields_watch_cancel_request, 2};

static const message_field fields_watch_progress_request[] = {
    FIELD(zetcd_watch_progress_request, stream_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
};
const message_type type_watch_progress_request = {"WatchProgressRequest", 22, sizeof(zetcd_watch_progress_request), fields_watch_progress_request, 1};

static const message_field fields_watch_credit[] = {
    FIELD(zetcd_watch_credit, stream_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_credit, messages, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_credit, bytes, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_watch_credit = {"WatchCredit", 23, sizeof(zetcd_watch_credit), fields_watch_credit, 3};

static const message_field fields_watch_close_request[] = {
    FIELD(zetcd_watch_close_request, stream_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
};
const message_type type_watch_close_request = {"WatchCloseRequest", 24, sizeof(zetcd_watch_close_request), fields_watch_close_request, 1};

static const message_field fields_watch_response[] = {
    FIELD(zetcd_watch_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_watch_response, sequence, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_response, watch_id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_response, created, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_response, canceled, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_response, compact_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_response, cancel_reason, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_watch_response, fragment, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    ARRAY(zetcd_watch_response, events, OPTIONAL, KIND_MESSAGE, &type_event),
};
const message_type type_watch_response = {"WatchResponse", 84, sizeof(zetcd_watch_response), fields_watch_response, 9};

static const message_field fields_event[] = {
    FIELD(zetcd_event, type, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_event, kv, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_key_value),
    FIELD(zetcd_event, prev_kv, OPTIONAL, KIND_MESSAGE, SHAPE_NULLABLE, &type_key_value),
};
const message_type type_event = {"Event", 0, sizeof(zetcd_event), fields_event, 3};

static const message_field fields_member[] = {
    FIELD(zetcd_member, id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_member, name, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    ARRAY(zetcd_member, peer_urls, OPTIONAL, KIND_STR, nullptr),
    ARRAY(zetcd_member, client_urls, OPTIONAL, KIND_STR, nullptr),
    FIELD(zetcd_member, is_learner, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    ARRAY(zetcd_member, native_urls, OPTIONAL, KIND_STR, nullptr),
};
const message_type type_member = {"Member", 0, sizeof(zetcd_member), fields_member, 6};

static const message_field fields_member_list_request[] = {
    FIELD(zetcd_member_list_request, linearizable, OPTIONAL_TRUE, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_member_list_request = {"MemberListRequest", 30, sizeof(zetcd_member_list_request), fields_member_list_request, 1};

static const message_field fields_member_list_response[] = {
    FIELD(zetcd_member_list_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_member_list_response, members, OPTIONAL, KIND_MESSAGE, &type_member),
};
const message_type type_member_list_response = {"MemberListResponse", 94, sizeof(zetcd_member_list_response), fields_member_list_response, 2};

static const message_field fields_member_add_request[] = {
    ARRAY(zetcd_member_add_request, peer_urls, REQUIRED, KIND_STR, nullptr),
    FIELD(zetcd_member_add_request, is_learner, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_member_add_request = {"MemberAddRequest", 40, sizeof(zetcd_member_add_request), fields_member_add_request, 2};

static const message_field fields_member_add_response[] = {
    FIELD(zetcd_member_add_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_member_add_response, member, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_member),
    ARRAY(zetcd_member_add_response, members, OPTIONAL, KIND_MESSAGE, &type_member),
};
const message_type type_member_add_response = {"MemberAddResponse", 104, sizeof(zetcd_member_add_response), fields_member_add_response, 3};

static const message_field fields_member_remove_request[] = {
    FIELD(zetcd_member_remove_request, id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
};
const message_type type_member_remove_request = {"MemberRemoveRequest", 41, sizeof(zetcd_member_remove_request), fields_member_remove_request, 1};

static const message_field fields_member_remove_response[] = {
    FIELD(zetcd_member_remove_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_member_remove_response, members, OPTIONAL, KIND_MESSAGE, &type_member),
};
const message_type type_member_remove_response = {"MemberRemoveResponse", 105, sizeof(zetcd_member_remove_response), fields_member_remove_response, 2};

static const message_field fields_member_update_request[] = {
    FIELD(zetcd_member_update_request, id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    ARRAY(zetcd_member_update_request, peer_urls, REQUIRED, KIND_STR, nullptr),
};
const message_type type_member_update_request = {"MemberUpdateRequest", 42, sizeof(zetcd_member_update_request), fields_member_update_request, 2};

static const message_field fields_member_update_response[] = {
    FIELD(zetcd_member_update_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_member_update_response, members, OPTIONAL, KIND_MESSAGE, &type_member),
};
const message_type type_member_update_response = {"MemberUpdateResponse", 106, sizeof(zetcd_member_update_response), fields_member_update_response, 2};

static const message_field fields_member_promote_request[] = {
    FIELD(zetcd_member_promote_request, id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
};
const message_type type_member_promote_request = {"MemberPromoteRequest", 43, sizeof(zetcd_member_promote_request), fields_member_promote_request, 1};

static const message_field fields_member_promote_response[] = {
    FIELD(zetcd_member_promote_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_member_promote_response, members, OPTIONAL, KIND_MESSAGE, &type_member),
};
const message_type type_member_promote_response = {"MemberPromoteResponse", 107, sizeof(zetcd_member_promote_response), fields_member_promote_response, 2};

const message_type type_status_request = {"StatusRequest", 31, sizeof(zetcd_status_request), nullptr, 0};

static const message_field fields_status_response[] = {
    FIELD(zetcd_status_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_status_response, version, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, db_size, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, leader, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, raft_index, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, raft_term, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, raft_applied_index, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    ARRAY(zetcd_status_response, errors, OPTIONAL, KIND_STR, nullptr),
    FIELD(zetcd_status_response, db_size_in_use, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, is_learner, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, storage_version, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_status_response, db_size_quota, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_status_response = {"StatusResponse", 95, sizeof(zetcd_status_response), fields_status_response, 12};

const message_type type_health_request = {"HealthRequest", 17, sizeof(zetcd_health_request), nullptr, 0};

static const message_field fields_health_response[] = {
    FIELD(zetcd_health_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_health_response, verdict, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    ARRAY(zetcd_health_response, removed, OPTIONAL, KIND_MESSAGE, &type_member),
};
const message_type type_health_response = {"HealthResponse", 81, sizeof(zetcd_health_response), fields_health_response, 3};

const message_type type_top_request = {"TopRequest", 56, sizeof(zetcd_top_request), nullptr, 0};

static const message_field fields_top_response[] = {
    FIELD(zetcd_top_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_top_response, top, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_top_response = {"TopResponse", 83, sizeof(zetcd_top_response), fields_top_response, 2};

static const message_field fields_overview_request[] = {
    FIELD(zetcd_overview_request, since, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_overview_request = {"OverviewRequest", 60, sizeof(zetcd_overview_request), fields_overview_request, 1};

static const message_field fields_overview_response[] = {
    FIELD(zetcd_overview_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_overview_response, overview, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_overview_response = {"OverviewResponse", 85, sizeof(zetcd_overview_response), fields_overview_response, 2};

static const message_field fields_children_request[] = {
    FIELD(zetcd_children_request, prefix, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_children_request, separator, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_children_request, beginning, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_children_request, start, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_children_request, limit, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_children_request, revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_children_request, serializable, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_children_request = {"ChildrenRequest", 61, sizeof(zetcd_children_request), fields_children_request, 7};

static const message_field fields_child[] = {
    FIELD(zetcd_child, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_child, count, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_child, is_partial, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_child = {"Child", 0, sizeof(zetcd_child), fields_child, 3};

static const message_field fields_children_response[] = {
    FIELD(zetcd_children_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_children_response, children, OPTIONAL, KIND_MESSAGE, &type_child),
    FIELD(zetcd_children_response, next, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_children_response = {"ChildrenResponse", 86, sizeof(zetcd_children_response), fields_children_response, 3};

static const message_field fields_history_request[] = {
    FIELD(zetcd_history_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_history_request, before, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_history_request, limit, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_history_request, serializable, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_history_request = {"HistoryRequest", 62, sizeof(zetcd_history_request), fields_history_request, 4};

static const message_field fields_key_change[] = {
    FIELD(zetcd_key_change, revision, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_change, version, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_change, value_bytes, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_change, lease, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_change, earliest, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_key_change, latest, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_key_change = {"KeyChange", 0, sizeof(zetcd_key_change), fields_key_change, 6};

static const message_field fields_history_response[] = {
    FIELD(zetcd_history_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_history_response, changes, OPTIONAL, KIND_MESSAGE, &type_key_change),
    FIELD(zetcd_history_response, more, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_history_response, compact_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_history_response = {"HistoryResponse", 87, sizeof(zetcd_history_response), fields_history_response, 4};

static const message_field fields_sizes_request[] = {
    FIELD(zetcd_sizes_request, prefix, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_sizes_request, separator, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_sizes_request, start, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_sizes_request, larger_than, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_sizes_request, serializable, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_sizes_request = {"SizesRequest", 57, sizeof(zetcd_sizes_request), fields_sizes_request, 5};

static const message_field fields_child_size[] = {
    FIELD(zetcd_child_size, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_child_size, is_prefix, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_child_size, keys, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_child_size, live_bytes, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_child_size, old_revisions, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_child_size, history_bytes, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_child_size = {"ChildSize", 0, sizeof(zetcd_child_size), fields_child_size, 6};

static const message_field fields_sizes_response[] = {
    FIELD(zetcd_sizes_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_sizes_response, total, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_child_size),
    ARRAY(zetcd_sizes_response, children, OPTIONAL, KIND_MESSAGE, &type_child_size),
    FIELD(zetcd_sizes_response, child_count, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_sizes_response, next, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_sizes_response, keys_left, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_sizes_response = {"SizesResponse", 79, sizeof(zetcd_sizes_response), fields_sizes_response, 6};

static const message_field fields_search_request[] = {
    FIELD(zetcd_search_request, prefix, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_request, contains, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_request, deleted, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_request, start, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_request, limit, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_request, revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_request, serializable, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_search_request = {"SearchRequest", 58, sizeof(zetcd_search_request), fields_search_request, 7};

static const message_field fields_found_key[] = {
    FIELD(zetcd_found_key, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_found_key, revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_found_key, is_deleted, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_found_key = {"FoundKey", 0, sizeof(zetcd_found_key), fields_found_key, 3};

static const message_field fields_search_response[] = {
    FIELD(zetcd_search_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_search_response, keys, OPTIONAL, KIND_MESSAGE, &type_found_key),
    FIELD(zetcd_search_response, searched, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_response, next, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_search_response, keys_left, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_search_response = {"SearchResponse", 80, sizeof(zetcd_search_response), fields_search_response, 5};

static const message_field fields_lease_page_request[] = {
    FIELD(zetcd_lease_page_request, start, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_page_request, limit, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_page_request, keys, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_lease_page_request, serializable, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_lease_page_request = {"LeasePageRequest", 63, sizeof(zetcd_lease_page_request), fields_lease_page_request, 4};

static const message_field fields_listed_lease[] = {
    FIELD(zetcd_listed_lease, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_listed_lease, granted_ttl, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_listed_lease, count, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_listed_lease, is_partial, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    ARRAY(zetcd_listed_lease, keys, OPTIONAL, KIND_BIN, nullptr),
};
const message_type type_listed_lease = {"ListedLease", 0, sizeof(zetcd_listed_lease), fields_listed_lease, 5};

static const message_field fields_lease_page_response[] = {
    FIELD(zetcd_lease_page_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_lease_page_response, leases, OPTIONAL, KIND_MESSAGE, &type_listed_lease),
    FIELD(zetcd_lease_page_response, next, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_lease_page_response = {"LeasePageResponse", 88, sizeof(zetcd_lease_page_response), fields_lease_page_response, 3};

static const message_field fields_hash_kv_request[] = {
    FIELD(zetcd_hash_kv_request, revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_hash_kv_request = {"HashKVRequest", 32, sizeof(zetcd_hash_kv_request), fields_hash_kv_request, 1};

static const message_field fields_hash_kv_response[] = {
    FIELD(zetcd_hash_kv_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_hash_kv_response, hash, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_hash_kv_response, compact_revision, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_hash_kv_response, hash_revision, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_hash_kv_response = {"HashKVResponse", 96, sizeof(zetcd_hash_kv_response), fields_hash_kv_response, 4};

static const message_field fields_move_leader_request[] = {
    FIELD(zetcd_move_leader_request, target_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
};
const message_type type_move_leader_request = {"MoveLeaderRequest", 33, sizeof(zetcd_move_leader_request), fields_move_leader_request, 1};

static const message_field fields_move_leader_response[] = {
    FIELD(zetcd_move_leader_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_move_leader_response = {"MoveLeaderResponse", 97, sizeof(zetcd_move_leader_response), fields_move_leader_response, 1};

static const message_field fields_downgrade_request[] = {
    FIELD(zetcd_downgrade_request, action, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_downgrade_request, version, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_downgrade_request = {"DowngradeRequest", 44, sizeof(zetcd_downgrade_request), fields_downgrade_request, 2};

static const message_field fields_downgrade_response[] = {
    FIELD(zetcd_downgrade_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_downgrade_response, is_enabled, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_downgrade_response = {"DowngradeResponse", 108, sizeof(zetcd_downgrade_response), fields_downgrade_response, 2};

static const message_field fields_alarm_request[] = {
    FIELD(zetcd_alarm_request, action, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_alarm_request, member_id, OPTIONAL, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_alarm_request, alarm, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_alarm_request = {"AlarmRequest", 35, sizeof(zetcd_alarm_request), fields_alarm_request, 3};

static const message_field fields_alarm_response[] = {
    FIELD(zetcd_alarm_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_alarm_response, alarms, OPTIONAL, KIND_MESSAGE, &type_alarm_member),
};
const message_type type_alarm_response = {"AlarmResponse", 98, sizeof(zetcd_alarm_response), fields_alarm_response, 2};

const message_type type_defragment_request = {"DefragmentRequest", 46, sizeof(zetcd_defragment_request), nullptr, 0};

static const message_field fields_defragment_response[] = {
    FIELD(zetcd_defragment_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_defragment_response = {"DefragmentResponse", 110, sizeof(zetcd_defragment_response), fields_defragment_response, 1};

static const message_field fields_snapshot_read_request[] = {
    FIELD(zetcd_snapshot_read_request, id, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_snapshot_read_request, offset, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_snapshot_read_request = {"SnapshotReadRequest", 47, sizeof(zetcd_snapshot_read_request), fields_snapshot_read_request, 2};

static const message_field fields_snapshot_read_response[] = {
    FIELD(zetcd_snapshot_read_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_snapshot_read_response, id, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_snapshot_read_response, total_bytes, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_snapshot_read_response, blob, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_snapshot_read_response, version, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_snapshot_read_response = {"SnapshotReadResponse", 111, sizeof(zetcd_snapshot_read_response), fields_snapshot_read_response, 5};

static const message_field fields_alarm_member[] = {
    FIELD(zetcd_alarm_member, member_id, REQUIRED, KIND_UINT, SHAPE_ONE, nullptr),
    FIELD(zetcd_alarm_member, alarm, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_alarm_member = {"AlarmMember", 0, sizeof(zetcd_alarm_member), fields_alarm_member, 2};

static const message_field fields_auth_enable_request[] = {
    FIELD(zetcd_auth_enable_request, token_key, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_auth_enable_request = {"AuthEnableRequest", 36, sizeof(zetcd_auth_enable_request), fields_auth_enable_request, 1};

static const message_field fields_auth_enable_response[] = {
    FIELD(zetcd_auth_enable_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_auth_enable_response = {"AuthEnableResponse", 100, sizeof(zetcd_auth_enable_response), fields_auth_enable_response, 1};

const message_type type_auth_disable_request = {"AuthDisableRequest", 37, sizeof(zetcd_auth_disable_request), nullptr, 0};

static const message_field fields_auth_disable_response[] = {
    FIELD(zetcd_auth_disable_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_auth_disable_response = {"AuthDisableResponse", 101, sizeof(zetcd_auth_disable_response), fields_auth_disable_response, 1};

const message_type type_auth_status_request = {"AuthStatusRequest", 38, sizeof(zetcd_auth_status_request), nullptr, 0};

static const message_field fields_auth_status_response[] = {
    FIELD(zetcd_auth_status_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_auth_status_response, is_enabled, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_auth_status_response, auth_revision, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_auth_status_response = {"AuthStatusResponse", 102, sizeof(zetcd_auth_status_response), fields_auth_status_response, 3};

static const message_field fields_authenticate_request[] = {
    FIELD(zetcd_authenticate_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_authenticate_request, password, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_authenticate_request = {"AuthenticateRequest", 39, sizeof(zetcd_authenticate_request), fields_authenticate_request, 2};

static const message_field fields_authenticate_response[] = {
    FIELD(zetcd_authenticate_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_authenticate_response, token, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_authenticate_response = {"AuthenticateResponse", 103, sizeof(zetcd_authenticate_response), fields_authenticate_response, 2};

static const message_field fields_user_add_request[] = {
    FIELD(zetcd_user_add_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_add_request, password, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_add_request, no_password, OPTIONAL, KIND_BOOL, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_add_request, password_hash, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_user_add_request = {"UserAddRequest", 48, sizeof(zetcd_user_add_request), fields_user_add_request, 4};

static const message_field fields_user_add_response[] = {
    FIELD(zetcd_user_add_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_user_add_response = {"UserAddResponse", 112, sizeof(zetcd_user_add_response), fields_user_add_response, 1};

static const message_field fields_user_get_request[] = {
    FIELD(zetcd_user_get_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_user_get_request = {"UserGetRequest", 49, sizeof(zetcd_user_get_request), fields_user_get_request, 1};

static const message_field fields_user_get_response[] = {
    FIELD(zetcd_user_get_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_user_get_response, roles, OPTIONAL, KIND_STR, nullptr),
};
const message_type type_user_get_response = {"UserGetResponse", 113, sizeof(zetcd_user_get_response), fields_user_get_response, 2};

const message_type type_user_list_request = {"UserListRequest", 50, sizeof(zetcd_user_list_request), nullptr, 0};

static const message_field fields_user_list_response[] = {
    FIELD(zetcd_user_list_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_user_list_response, users, OPTIONAL, KIND_STR, nullptr),
};
const message_type type_user_list_response = {"UserListResponse", 114, sizeof(zetcd_user_list_response), fields_user_list_response, 2};

static const message_field fields_user_delete_request[] = {
    FIELD(zetcd_user_delete_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_user_delete_request = {"UserDeleteRequest", 51, sizeof(zetcd_user_delete_request), fields_user_delete_request, 1};

static const message_field fields_user_delete_response[] = {
    FIELD(zetcd_user_delete_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_user_delete_response = {"UserDeleteResponse", 115, sizeof(zetcd_user_delete_response), fields_user_delete_response, 1};

static const message_field fields_user_change_password_request[] = {
    FIELD(zetcd_user_change_password_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_change_password_request, password, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_change_password_request, password_hash, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_user_change_password_request = {"UserChangePasswordRequest", 52, sizeof(zetcd_user_change_password_request), fields_user_change_password_request, 3};

static const message_field fields_user_change_password_response[] = {
    FIELD(zetcd_user_change_password_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_user_change_password_response = {"UserChangePasswordResponse", 116, sizeof(zetcd_user_change_password_response), fields_user_change_password_response, 1};

static const message_field fields_user_grant_role_request[] = {
    FIELD(zetcd_user_grant_role_request, user, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_grant_role_request, role, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_user_grant_role_request = {"UserGrantRoleRequest", 53, sizeof(zetcd_user_grant_role_request), fields_user_grant_role_request, 2};

static const message_field fields_user_grant_role_response[] = {
    FIELD(zetcd_user_grant_role_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_user_grant_role_response = {"UserGrantRoleResponse", 117, sizeof(zetcd_user_grant_role_response), fields_user_grant_role_response, 1};

static const message_field fields_user_revoke_role_request[] = {
    FIELD(zetcd_user_revoke_role_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_user_revoke_role_request, role, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_user_revoke_role_request = {"UserRevokeRoleRequest", 54, sizeof(zetcd_user_revoke_role_request), fields_user_revoke_role_request, 2};

static const message_field fields_user_revoke_role_response[] = {
    FIELD(zetcd_user_revoke_role_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_user_revoke_role_response = {"UserRevokeRoleResponse", 118, sizeof(zetcd_user_revoke_role_response), fields_user_revoke_role_response, 1};

static const message_field fields_role_add_request[] = {
    FIELD(zetcd_role_add_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_role_add_request = {"RoleAddRequest", 25, sizeof(zetcd_role_add_request), fields_role_add_request, 1};

static const message_field fields_role_add_response[] = {
    FIELD(zetcd_role_add_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_role_add_response = {"RoleAddResponse", 89, sizeof(zetcd_role_add_response), fields_role_add_response, 1};

static const message_field fields_role_get_request[] = {
    FIELD(zetcd_role_get_request, role, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_role_get_request = {"RoleGetRequest", 26, sizeof(zetcd_role_get_request), fields_role_get_request, 1};

static const message_field fields_role_get_response[] = {
    FIELD(zetcd_role_get_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_role_get_response, permissions, OPTIONAL, KIND_MESSAGE, &type_permission),
};
const message_type type_role_get_response = {"RoleGetResponse", 90, sizeof(zetcd_role_get_response), fields_role_get_response, 2};

const message_type type_role_list_request = {"RoleListRequest", 27, sizeof(zetcd_role_list_request), nullptr, 0};

static const message_field fields_role_list_response[] = {
    FIELD(zetcd_role_list_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_role_list_response, roles, OPTIONAL, KIND_STR, nullptr),
};
const message_type type_role_list_response = {"RoleListResponse", 91, sizeof(zetcd_role_list_response), fields_role_list_response, 2};

static const message_field fields_role_delete_request[] = {
    FIELD(zetcd_role_delete_request, role, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
};
const message_type type_role_delete_request = {"RoleDeleteRequest", 28, sizeof(zetcd_role_delete_request), fields_role_delete_request, 1};

static const message_field fields_role_delete_response[] = {
    FIELD(zetcd_role_delete_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_role_delete_response = {"RoleDeleteResponse", 92, sizeof(zetcd_role_delete_response), fields_role_delete_response, 1};

static const message_field fields_role_grant_permission_request[] = {
    FIELD(zetcd_role_grant_permission_request, name, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_role_grant_permission_request, permission, OPTIONAL, KIND_MESSAGE, SHAPE_NULLABLE, &type_permission),
};
const message_type type_role_grant_permission_request = {"RoleGrantPermissionRequest", 29, sizeof(zetcd_role_grant_permission_request), fields_role_grant_permission_request, 2};

static const message_field fields_role_grant_permission_response[] = {
    FIELD(zetcd_role_grant_permission_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_role_grant_permission_response = {"RoleGrantPermissionResponse", 93, sizeof(zetcd_role_grant_permission_response), fields_role_grant_permission_response, 1};

static const message_field fields_role_revoke_permission_request[] = {
    FIELD(zetcd_role_revoke_permission_request, role, REQUIRED, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_role_revoke_permission_request, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_role_revoke_permission_request, range_end, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_role_revoke_permission_request = {"RoleRevokePermissionRequest", 55, sizeof(zetcd_role_revoke_permission_request), fields_role_revoke_permission_request, 3};

static const message_field fields_role_revoke_permission_response[] = {
    FIELD(zetcd_role_revoke_permission_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
};
const message_type type_role_revoke_permission_response = {"RoleRevokePermissionResponse", 119, sizeof(zetcd_role_revoke_permission_response), fields_role_revoke_permission_response, 1};

static const message_field fields_permission[] = {
    FIELD(zetcd_permission, type, REQUIRED, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_permission, key, REQUIRED, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_permission, range_end, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
};
const message_type type_permission = {"Permission", 0, sizeof(zetcd_permission), fields_permission, 3};

static const message_field fields_limit_set_request[] = {
    FIELD(zetcd_limit_set_request, limit, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_limit),
};
const message_type type_limit_set_request = {"LimitSetRequest", 7, sizeof(zetcd_limit_set_request), fields_limit_set_request, 1};

static const message_field fields_limit_set_response[] = {
    FIELD(zetcd_limit_set_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    FIELD(zetcd_limit_set_response, before, OPTIONAL, KIND_MESSAGE, SHAPE_NULLABLE, &type_limit),
};
const message_type type_limit_set_response = {"LimitSetResponse", 71, sizeof(zetcd_limit_set_response), fields_limit_set_response, 2};

const message_type type_limit_list_request = {"LimitListRequest", 8, sizeof(zetcd_limit_list_request), nullptr, 0};

static const message_field fields_limit_list_response[] = {
    FIELD(zetcd_limit_list_response, header, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_response_header),
    ARRAY(zetcd_limit_list_response, limits, OPTIONAL, KIND_MESSAGE, &type_limit_use),
};
const message_type type_limit_list_response = {"LimitListResponse", 72, sizeof(zetcd_limit_list_response), fields_limit_list_response, 2};

static const message_field fields_limit[] = {
    FIELD(zetcd_limit, user, OPTIONAL, KIND_STR, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, prefix, OPTIONAL, KIND_BIN, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, requests, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, watches, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, leases, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, keys, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, stored_bytes, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, write_rate, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, request_keys, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, response_bytes, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit, connections, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
};
const message_type type_limit = {"Limit", 0, sizeof(zetcd_limit), fields_limit, 11};

static const message_field fields_limit_use[] = {
    FIELD(zetcd_limit_use, limit, REQUIRED, KIND_MESSAGE, SHAPE_ONE, &type_limit),
    FIELD(zetcd_limit_use, leases, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit_use, keys, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit_use, stored_bytes, OPTIONAL, KIND_INT, SHAPE_ONE, nullptr),
    FIELD(zetcd_limit_use, is_counted, OPTIONAL_TRUE, KIND_BOOL, SHAPE_ONE, nullptr),
};
const message_type type_limit_use = {"LimitUse", 0, sizeof(zetcd_limit_use), fields_limit_use, 5};

const message_type *const message_types[] = {
    &type_client_hello,
    &type_welcome,
    &type_fence_request,
    &type_fence_response,
    &type_error_body,
    &type_go_away,
    &type_key_value,
    &type_response_header,
    &type_range_request,
    &type_range_response,
    &type_put_request,
    &type_put_response,
    &type_put_ttl_request,
    &type_put_ttl_response,
    &type_delete_range_request,
    &type_delete_range_response,
    &type_compare,
    &type_txn_request,
    &type_txn_response,
    &type_compaction_request,
    &type_compaction_response,
    &type_lease_grant_request,
    &type_lease_grant_response,
    &type_lease_revoke_request,
    &type_lease_revoke_response,
    &type_lease_keep_alive_request,
    &type_lease_keep_alive_response,
    &type_lease_time_to_live_request,
    &type_lease_time_to_live_response,
    &type_lease_leases_request,
    &type_lease_leases_response,
    &type_watch_create_request,
    &type_watch_cancel_request,
    &type_watch_progress_request,
    &type_watch_credit,
    &type_watch_close_request,
    &type_watch_response,
    &type_event,
    &type_member,
    &type_member_list_request,
    &type_member_list_response,
    &type_member_add_request,
    &type_member_add_response,
    &type_member_remove_request,
    &type_member_remove_response,
    &type_member_update_request,
    &type_member_update_response,
    &type_member_promote_request,
    &type_member_promote_response,
    &type_status_request,
    &type_status_response,
    &type_health_request,
    &type_health_response,
    &type_top_request,
    &type_top_response,
    &type_overview_request,
    &type_overview_response,
    &type_children_request,
    &type_child,
    &type_children_response,
    &type_history_request,
    &type_key_change,
    &type_history_response,
    &type_sizes_request,
    &type_child_size,
    &type_sizes_response,
    &type_search_request,
    &type_found_key,
    &type_search_response,
    &type_lease_page_request,
    &type_listed_lease,
    &type_lease_page_response,
    &type_hash_kv_request,
    &type_hash_kv_response,
    &type_move_leader_request,
    &type_move_leader_response,
    &type_downgrade_request,
    &type_downgrade_response,
    &type_alarm_request,
    &type_alarm_response,
    &type_defragment_request,
    &type_defragment_response,
    &type_snapshot_read_request,
    &type_snapshot_read_response,
    &type_alarm_member,
    &type_auth_enable_request,
    &type_auth_enable_response,
    &type_auth_disable_request,
    &type_auth_disable_response,
    &type_auth_status_request,
    &type_auth_status_response,
    &type_authenticate_request,
    &type_authenticate_response,
    &type_user_add_request,
    &type_user_add_response,
    &type_user_get_request,
    &type_user_get_response,
    &type_user_list_request,
    &type_user_list_response,
    &type_user_delete_request,
    &type_user_delete_response,
    &type_user_change_password_request,
    &type_user_change_password_response,
    &type_user_grant_role_request,
    &type_user_grant_role_response,
    &type_user_revoke_role_request,
    &type_user_revoke_role_response,
    &type_role_add_request,
    &type_role_add_response,
    &type_role_get_request,
    &type_role_get_response,
    &type_role_list_request,
    &type_role_list_response,
    &type_role_delete_request,
    &type_role_delete_response,
    &type_role_grant_permission_request,
    &type_role_grant_permission_response,
    &type_role_revoke_permission_request,
    &type_role_revoke_permission_response,
    &type_permission,
    &type_limit_set_request,
    &type_limit_set_response,
    &type_limit_list_request,
    &type_limit_list_response,
    &type_limit,
    &type_limit_use,
    nullptr,
};

const request_type request_types[] = {
    {&type_range_request, &type_range_response, REPEAT_ALWAYS},
    {&type_put_request, &type_put_response, REPEAT_NEVER},
    {&type_put_ttl_request, &type_put_ttl_response, REPEAT_NEVER},
    {&type_delete_range_request, &type_delete_range_response, REPEAT_NEVER},
    {&type_txn_request, &type_txn_response, REPEAT_READS},
    {&type_compaction_request, &type_compaction_response, REPEAT_NEVER},
    {&type_lease_grant_request, &type_lease_grant_response, REPEAT_NEVER},
    {&type_lease_revoke_request, &type_lease_revoke_response, REPEAT_NEVER},
    {&type_lease_keep_alive_request, &type_lease_keep_alive_response, REPEAT_ALWAYS},
    {&type_lease_time_to_live_request, &type_lease_time_to_live_response, REPEAT_ALWAYS},
    {&type_lease_leases_request, &type_lease_leases_response, REPEAT_ALWAYS},
    {&type_member_list_request, &type_member_list_response, REPEAT_ALWAYS},
    {&type_status_request, &type_status_response, REPEAT_ALWAYS},
    {&type_hash_kv_request, &type_hash_kv_response, REPEAT_ALWAYS},
    {&type_move_leader_request, &type_move_leader_response, REPEAT_NEVER},
    {&type_alarm_request, &type_alarm_response, REPEAT_ALWAYS},
    {&type_member_add_request, &type_member_add_response, REPEAT_NEVER},
    {&type_member_remove_request, &type_member_remove_response, REPEAT_NEVER},
    {&type_member_update_request, &type_member_update_response, REPEAT_NEVER},
    {&type_member_promote_request, &type_member_promote_response, REPEAT_NEVER},
    {&type_downgrade_request, &type_downgrade_response, REPEAT_NEVER},
    {&type_defragment_request, &type_defragment_response, REPEAT_NEVER},
    {&type_snapshot_read_request, &type_snapshot_read_response, REPEAT_NEVER},
    {&type_auth_enable_request, &type_auth_enable_response, REPEAT_ALWAYS},
    {&type_auth_disable_request, &type_auth_disable_response, REPEAT_ALWAYS},
    {&type_user_add_request, &type_user_add_response, REPEAT_NEVER},
    {&type_user_delete_request, &type_user_delete_response, REPEAT_NEVER},
    {&type_user_change_password_request, &type_user_change_password_response, REPEAT_NEVER},
    {&type_user_grant_role_request, &type_user_grant_role_response, REPEAT_NEVER},
    {&type_user_revoke_role_request, &type_user_revoke_role_response, REPEAT_NEVER},
    {&type_role_add_request, &type_role_add_response, REPEAT_NEVER},
    {&type_role_delete_request, &type_role_delete_response, REPEAT_NEVER},
    {&type_role_grant_permission_request, &type_role_grant_permission_response, REPEAT_NEVER},
    {&type_role_revoke_permission_request, &type_role_revoke_permission_response, REPEAT_NEVER},
    {&type_auth_status_request, &type_auth_status_response, REPEAT_ALWAYS},
    {&type_authenticate_request, &type_authenticate_response, REPEAT_ALWAYS},
    {&type_user_get_request, &type_user_get_response, REPEAT_ALWAYS},
    {&type_user_list_request, &type_user_list_response, REPEAT_ALWAYS},
    {&type_role_get_request, &type_role_get_response, REPEAT_ALWAYS},
    {&type_role_list_request, &type_role_list_response, REPEAT_ALWAYS},
    {&type_limit_set_request, &type_limit_set_response, REPEAT_NEVER},
    {&type_limit_list_request, &type_limit_list_response, REPEAT_NEVER},
    {&type_top_request, &type_top_response, REPEAT_ALWAYS},
    {&type_health_request, &type_health_response, REPEAT_ALWAYS},
    {&type_fence_request, &type_fence_response, REPEAT_ALWAYS},
    {&type_overview_request, &type_overview_response, REPEAT_ALWAYS},
    {&type_children_request, &type_children_response, REPEAT_ALWAYS},
    {&type_history_request, &type_history_response, REPEAT_ALWAYS},
    {&type_lease_page_request, &type_lease_page_response, REPEAT_ALWAYS},
    {&type_sizes_request, &type_sizes_response, REPEAT_ALWAYS},
    {&type_search_request, &type_search_response, REPEAT_ALWAYS},
    {nullptr, nullptr, REPEAT_NEVER},
};

const known_error known_errors[] = {
    {1, 3, "etcdserver: key is not provided"},
    {2, 3, "etcdserver: key not found"},
    {3, 3, "etcdserver: value is provided"},
    {4, 3, "etcdserver: lease is provided"},
    {5, 3, "etcdserver: too many operations in txn request"},
    {6, 3, "etcdserver: duplicate key given in txn request"},
    {7, 3, "etcdserver: invalid client api version"},
    {8, 3, "etcdserver: invalid sort option"},
    {9, 11, "etcdserver: mvcc: required revision has been compacted"},
    {10, 11, "etcdserver: mvcc: required revision is a future revision"},
    {11, 8, "etcdserver: mvcc: database space exceeded"},
    {12, 5, "etcdserver: requested lease not found"},
    {13, 9, "etcdserver: lease already exists"},
    {14, 11, "etcdserver: too large lease TTL"},
    {15, 1, "etcdserver: watch canceled"},
    {16, 9, "etcdserver: member ID already exist"},
    {17, 9, "etcdserver: Peer URLs already exists"},
    {18, 9, "etcdserver: re-configuration failed due to not enough started members"},
    {19, 3, "etcdserver: given member URLs are invalid"},
    {20, 5, "etcdserver: member not found"},
    {21, 9, "etcdserver: can only promote a learner member"},
    {22, 9, "etcdserver: can only promote a learner member which is in sync with leader"},
    {23, 9, "etcdserver: too many learner members in cluster"},
    {24, 9, "etcdserver: cluster ID mismatch"},
    {25, 3, "etcdserver: request is too large"},
    {26, 8, "etcdserver: too many requests"},
    {27, 9, "etcdserver: root user does not exist"},
    {28, 9, "etcdserver: root user does not have root role"},
    {29, 9, "etcdserver: user name already exists"},
    {30, 3, "etcdserver: user name is empty"},
    {31, 9, "etcdserver: user name not found"},
    {32, 9, "etcdserver: role name already exists"},
    {33, 9, "etcdserver: role name not found"},
    {34, 3, "etcdserver: role name is empty"},
    {35, 3, "etcdserver: authentication failed, invalid user ID or password"},
    {36, 3, "etcdserver: permission not given"},
    {37, 7, "etcdserver: permission denied"},
    {38, 9, "etcdserver: role is not granted to the user"},
    {39, 9, "etcdserver: permission is not granted to the role"},
    {40, 9, "etcdserver: authentication is not enabled"},
    {41, 16, "etcdserver: invalid auth token"},
    {42, 3, "etcdserver: invalid auth management"},
    {43, 3, "etcdserver: revision of auth store is old"},
    {44, 14, "etcdserver: no leader"},
    {45, 9, "etcdserver: not leader"},
    {46, 14, "etcdserver: leader changed"},
    {47, 9, "etcdserver: not capable"},
    {48, 14, "etcdserver: server stopped"},
    {49, 14, "etcdserver: request timed out"},
    {50, 14, "etcdserver: request timed out, possibly due to previous leader failure"},
    {51, 14, "etcdserver: request timed out, possibly due to connection lost"},
    {52, 14, "etcdserver: request timed out, waiting for the applied index took too long"},
    {53, 14, "etcdserver: unhealthy cluster"},
    {54, 15, "etcdserver: corrupt cluster"},
    {55, 9, "etcdserver: rpc not supported for learner"},
    {56, 9, "etcdserver: bad leader transferee"},
    {57, 3, "etcdserver: wrong downgrade target version format"},
    {58, 3, "etcdserver: invalid downgrade target version"},
    {59, 9, "etcdserver: cluster version not found during downgrade"},
    {60, 9, "etcdserver: cluster has a downgrade job in progress"},
    {61, 9, "etcdserver: no inflight downgrade job"},
    {62, 1, "etcdserver: request canceled"},
    {63, 4, "etcdserver: context deadline exceeded"},
    {64, 2, "etcdserver: request timed out, leader transfer took too long"},
    {65, 2, "etcdserver: unknown method"},
    {66, 2, "not a primary lessor"},
    {67, 2, "mvcc: watcher range is empty"},
    {68, 2, "mvcc: duplicate watch ID provided on the WatchStream"},
    {69, 2, "election: no leader"},
    {70, 2, "election: not leader"},
    {71, 2, "mutex: session is expired"},
    {72, 2, "\"leader\" field must be provided"},
    {73, 4, "context deadline exceeded"},
    {74, 2, "bcrypt: password length exceeds 72 bytes"},
    {75, 2, "auth: token signing attempted with verify-only key"},
    {100, 2, "zetcd: unknown error"},
    {101, 3, "zetcd: malformed frame"},
    {102, 3, "zetcd: unknown message"},
    {103, 9, "zetcd: unsupported protocol version"},
    {104, 9, "zetcd: session expired"},
    {105, 14, "etcdserver: request timed out"},
    {106, 12, "zetcd: not implemented"},
    {109, 3, "zetcd: transaction is nested too deep"},
    {110, 3, "zetcd: invalid argument"},
    {114, 8, "zetcd: too many sessions"},
    {115, 8, "zetcd: too many watches in this session"},
    {140, 2, "zetcd: the store could not be defragmented"},
    {141, 15, "zetcd: a snapshot file is damaged"},
    {142, 14, "zetcd: no snapshot could be made"},
    {143, 3, "zetcd: the password is too short"},
    {165, 9, "zetcd: the write was fenced"},
    {170, 8, "zetcd: limit reached"},
    {171, 8, "zetcd: too many requests a second"},
    {190, 9, "zetcd: this cluster is a standby: it serves only serializable reads and watches"},
    {191, 14, "zetcd: this cluster is held for a cutover"},
    {192, 9, "zetcd: the member cannot take over as leader"},
    {193, 14, "zetcd: a key is hidden after a recovery"},
    {0, 0, nullptr},
};
