/* Made by tools/messages.py from protocol/schema.json: do not edit. */
/* clang-format off */
#ifndef MESSAGES_H
#define MESSAGES_H

#include "codec.h"

enum frame_type {
    FRAME_HELLO = 1,
    FRAME_WELCOME = 2,
    FRAME_REQ = 3,
    FRAME_RES = 4,
    FRAME_PARTIAL = 5,
    FRAME_ERR = 6,
    FRAME_CANCEL = 7,
    FRAME_WATCH = 8,
    FRAME_CREDIT = 9,
    FRAME_PING = 10,
    FRAME_PONG = 11,
    FRAME_GOAWAY = 12,
    FRAME_REDIRECT = 13,
};

/** What an error lets a client do. */
enum retry_class {
    RETRY_SAFE = 0,
    RETRY_AMBIGUOUS = 1,
    RETRY_NEVER = 2,
};

/** With which a watch stream begins. */
enum watch_credit {
    CREDIT_MESSAGES = 1024,
    CREDIT_BYTES = 4194304,
};

enum { FRAME_MAGIC = 90, FRAME_MAJOR = 1 };

/** An error that a server may name by its text only. */
typedef struct known_error {
    int number;
    int code;
    const char *text;
} known_error;

extern const known_error known_errors[];

typedef struct zetcd_client_hello zetcd_client_hello;
typedef struct zetcd_welcome zetcd_welcome;
typedef struct zetcd_error_body zetcd_error_body;
typedef struct zetcd_go_away zetcd_go_away;
typedef struct zetcd_watch_cancel_request zetcd_watch_cancel_request;
typedef struct zetcd_watch_progress_request zetcd_watch_progress_request;
typedef struct zetcd_watch_credit zetcd_watch_credit;
typedef struct zetcd_watch_close_request zetcd_watch_close_request;

/** Opens a session. */
struct zetcd_client_hello {
    /** The minor protocol versions that the client supports, in ascending order. */
    const int64_t *minors;
    size_t minors_count;
    /**
     * The optional features that the client wants to use. The server ignores any that it does not
     * recognize.
     */
    const zetcd_bytes *features;
    size_t features_count;
    /**
     * A free-form client name for logging, such as mytool/1.0. The server truncates it to 100
     * characters.
     */
    zetcd_bytes client;
    /** An authentication token, or empty if the client does not have one. */
    zetcd_bytes token;
};

/** Accepts a session and specifies the limits that the client must observe. */
struct zetcd_welcome {
    /**
     * The minor protocol version for this session, which is the highest version that both sides
     * support.
     */
    int64_t minor;
    /** The optional features that the server supports. */
    const zetcd_bytes *features;
    size_t features_count;
    /** The cluster id, an unsigned 64-bit integer. */
    uint64_t cluster_id;
    /** The id of the responding member, an unsigned 64-bit integer. */
    uint64_t member_id;
    /** The human-readable name of the responding member. */
    zetcd_bytes member_name;
    /** The session id, for use in logs. It is unique within the gateway. */
    int64_t session_id;
    /** The server version, such as 0.1.0. */
    zetcd_bytes server_version;
    /** The maximum size of a REQ body, in bytes. */
    int64_t request_bytes_max;
    /** The maximum number of operations in a transaction. */
    int64_t txn_ops_max;
    /** The maximum number of requests that the client may have in flight. */
    int64_t requests_inflight_max;
    /**
     * How long either side waits without receiving anything before it sends a PING, in
     * milliseconds.
     */
    int64_t ping_interval_ms;
    /**
     * How long either side waits without receiving anything before it abandons the session, in
     * milliseconds.
     */
    int64_t dead_after_ms;
    /**
     * An opaque value of up to 64 bytes that identifies this session in a FenceRequest. Empty if
     * the session's writes cannot be fenced.
     */
    zetcd_bytes fence_secret;
};

/** Describes why a request failed. Also used to report failed requests within a node. */
struct zetcd_error_body {
    /** The error's number in the error catalogue, or 0 if it is not listed there. */
    int64_t number;
    /** The gRPC status code. */
    int64_t code;
    /** The error message, worded exactly as in etcd. */
    zetcd_bytes text;
    /** Retry class for this error. Takes precedence over the class listed in the catalogue. */
    int64_t retry;
    /**
     * Human-readable details, such as the field or limit involved. The wording is subject to
     * change.
     */
    zetcd_bytes detail;
};

/**
 * Closes a session because the member is shutting down, or because the client is unresponsive or
 * has stopped reading.
 */
struct zetcd_go_away {
    /** A human-readable reason for closing the session. */
    zetcd_bytes reason;
    /**
     * How long the client should wait before reconnecting, in milliseconds. The client should add
     * jitter to this delay.
     */
    int64_t reconnect_after_ms;
    /**
     * If nonzero, the server has not read any request with this id or higher, and never will. If
     * 0, the server is not reporting which requests are unread.
     */
    int64_t first_unread_id;
};

/** Cancels a watcher. As in etcd, the request is ignored if the watcher does not exist. */
struct zetcd_watch_cancel_request {
    /** The id of the watch stream. Must match the frame's request id. */
    uint64_t stream_id;
    /** The id of the watcher to cancel. Unknown ids are ignored. */
    int64_t watch_id;
};

/** Requests a progress notification for an entire watch stream. */
struct zetcd_watch_progress_request {
    /** The id of the watch stream. Must match the frame's request id. */
    uint64_t stream_id;
};

/**
 * Grants the server additional flow-control credit on a watch stream. See "Watch and resume" in
 * the specification for a stream's initial credit.
 */
struct zetcd_watch_credit {
    /** The id of the watch stream. Must match the frame's request id. */
    uint64_t stream_id;
    /** The number of additional WatchResponse messages that the server may send. */
    int64_t messages;
    /** The number of additional bytes that the server may send, counting only message bodies. */
    int64_t bytes;
};

/**
 * Closes a watch stream and cancels all of its watchers. No further messages are sent on the
 * stream.
 */
struct zetcd_watch_close_request {
    /** The id of the watch stream. Must match the frame's request id. */
    uint64_t stream_id;
};

extern const message_type type_client_hello;
extern const message_type type_welcome;
extern const message_type type_fence_request;
extern const message_type type_fence_response;
extern const message_type type_error_body;
extern const message_type type_go_away;
extern const message_type type_key_value;
extern const message_type type_response_header;
extern const message_type type_range_request;
extern const message_type type_range_response;
extern const message_type type_put_request;
extern const message_type type_put_response;
extern const message_type type_put_ttl_request;
extern const message_type type_put_ttl_response;
extern const message_type type_delete_range_request;
extern const message_type type_delete_range_response;
extern const message_type type_compare;
extern const message_type type_txn_request;
extern const message_type type_txn_response;
extern const message_type type_compaction_request;
extern const message_type type_compaction_response;
extern const message_type type_lease_grant_request;
extern const message_type type_lease_grant_response;
extern const message_type type_lease_revoke_request;
extern const message_type type_lease_revoke_response;
extern const message_type type_lease_keep_alive_request;
extern const message_type type_lease_keep_alive_response;
extern const message_type type_lease_time_to_live_request;
extern const message_type type_lease_time_to_live_response;
extern const message_type type_lease_leases_request;
extern const message_type type_lease_leases_response;
extern const message_type type_watch_create_request;
extern const message_type type_watch_cancel_request;
extern const message_type type_watch_progress_request;
extern const message_type type_watch_credit;
extern const message_type type_watch_close_request;
extern const message_type type_watch_response;
extern const message_type type_event;
extern const message_type type_member;
extern const message_type type_member_list_request;
extern const message_type type_member_list_response;
extern const message_type type_member_add_request;
extern const message_type type_member_add_response;
extern const message_type type_member_remove_request;
extern const message_type type_member_remove_response;
extern const message_type type_member_update_request;
extern const message_type type_member_update_response;
extern const message_type type_member_promote_request;
extern const message_type type_member_promote_response;
extern const message_type type_status_request;
extern const message_type type_status_response;
extern const message_type type_health_request;
extern const message_type type_health_response;
extern const message_type type_top_request;
extern const message_type type_top_response;
extern const message_type type_overview_request;
extern const message_type type_overview_response;
extern const message_type type_children_request;
extern const message_type type_child;
extern const message_type type_children_response;
extern const message_type type_history_request;
extern const message_type type_key_change;
extern const message_type type_history_response;
extern const message_type type_sizes_request;
extern const message_type type_child_size;
extern const message_type type_sizes_response;
extern const message_type type_search_request;
extern const message_type type_found_key;
extern const message_type type_search_response;
extern const message_type type_lease_page_request;
extern const message_type type_listed_lease;
extern const message_type type_lease_page_response;
extern const message_type type_hash_kv_request;
extern const message_type type_hash_kv_response;
extern const message_type type_move_leader_request;
extern const message_type type_move_leader_response;
extern const message_type type_downgrade_request;
extern const message_type type_downgrade_response;
extern const message_type type_alarm_request;
extern const message_type type_alarm_response;
extern const message_type type_defragment_request;
extern const message_type type_defragment_response;
extern const message_type type_snapshot_read_request;
extern const message_type type_snapshot_read_response;
extern const message_type type_alarm_member;
extern const message_type type_auth_enable_request;
extern const message_type type_auth_enable_response;
extern const message_type type_auth_disable_request;
extern const message_type type_auth_disable_response;
extern const message_type type_auth_status_request;
extern const message_type type_auth_status_response;
extern const message_type type_authenticate_request;
extern const message_type type_authenticate_response;
extern const message_type type_user_add_request;
extern const message_type type_user_add_response;
extern const message_type type_user_get_request;
extern const message_type type_user_get_response;
extern const message_type type_user_list_request;
extern const message_type type_user_list_response;
extern const message_type type_user_delete_request;
extern const message_type type_user_delete_response;
extern const message_type type_user_change_password_request;
extern const message_type type_user_change_password_response;
extern const message_type type_user_grant_role_request;
extern const message_type type_user_grant_role_response;
extern const message_type type_user_revoke_role_request;
extern const message_type type_user_revoke_role_response;
extern const message_type type_role_add_request;
extern const message_type type_role_add_response;
extern const message_type type_role_get_request;
extern const message_type type_role_get_response;
extern const message_type type_role_list_request;
extern const message_type type_role_list_response;
extern const message_type type_role_delete_request;
extern const message_type type_role_delete_response;
extern const message_type type_role_grant_permission_request;
extern const message_type type_role_grant_permission_response;
extern const message_type type_role_revoke_permission_request;
extern const message_type type_role_revoke_permission_response;
extern const message_type type_permission;
extern const message_type type_limit_set_request;
extern const message_type type_limit_set_response;
extern const message_type type_limit_list_request;
extern const message_type type_limit_list_response;
extern const message_type type_limit;
extern const message_type type_limit_use;

#endif
