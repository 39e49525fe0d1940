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
    /** Minor versions the client speaks, ascending. */
    const int64_t *minors;
    size_t minors_count;
    /** Features the client would like to use; unknown ones are ignored. */
    const zetcd_bytes *features;
    size_t features_count;
    /** Free text for logs, for example mytool/1.0; the server keeps 100 characters. */
    zetcd_bytes client;
    /** Authentication token; empty = none. */
    zetcd_bytes token;
};

/** Accepts a session and states the limits the client must keep. */
struct zetcd_welcome {
    /** The highest minor version both sides speak; counts for the session. */
    int64_t minor;
    /** Features the server has. */
    const zetcd_bytes *features;
    size_t features_count;
    /** Id of the cluster, unsigned 64 bits. */
    uint64_t cluster_id;
    /** Id of the serving member, unsigned 64 bits. */
    uint64_t member_id;
    /** Its name, for people. */
    zetcd_bytes member_name;
    /** Unique among the sessions of the gateway; for logs. */
    int64_t session_id;
    /** For example 0.1.0. */
    zetcd_bytes server_version;
    /** Largest body of a REQ, in bytes. */
    int64_t request_bytes_max;
    /** Operations of a transaction. */
    int64_t txn_ops_max;
    /** Requests the client may have unanswered. */
    int64_t requests_inflight_max;
    /** Silence, in milliseconds, after which a side sends a PING. */
    int64_t ping_interval_ms;
    /** Silence, in milliseconds, after which either side gives the session up. */
    int64_t dead_after_ms;
    /**
     * Opaque, at most 64 bytes; names this session in a FenceRequest. Empty = its writes cannot be
     * fenced.
     */
    zetcd_bytes fence_secret;
};

/** Why a request failed; also the result of a failed request inside the node. */
struct zetcd_error_body {
    /** Number of the error catalogue; 0 = not in it. */
    int64_t number;
    /** gRPC status code. */
    int64_t code;
    /** etcd's exact text. */
    zetcd_bytes text;
    /** Retry class; overrides the catalogue's. */
    int64_t retry;
    /** For people and logs: which field, which limit. Not stable. */
    zetcd_bytes detail;
};

/** Ends a session: the member stops, or the client is silent or does not read. */
struct zetcd_go_away {
    /** For people and logs. */
    zetcd_bytes reason;
    /** Milliseconds the client should wait before it connects again, plus jitter. */
    int64_t reconnect_after_ms;
    /** Requests with this id or a higher one were not read, and never will be. 0 = not said. */
    int64_t first_unread_id;
};

/** Removes a watcher; an unknown id is ignored, as in etcd. */
struct zetcd_watch_cancel_request {
    /** Must equal the request id of the frame. */
    uint64_t stream_id;
    /** Of the watcher; an unknown one is ignored. */
    int64_t watch_id;
};

/** Asks for a progress notification of a whole stream. */
struct zetcd_watch_progress_request {
    /** Must equal the request id of the frame. */
    uint64_t stream_id;
};

/**
 * Allows the server to send this much more on a stream; a stream begins with the credit of 6.4.
 */
struct zetcd_watch_credit {
    /** Must equal the request id of the frame. */
    uint64_t stream_id;
    /** WatchResponse messages. */
    int64_t messages;
    /** Bytes of their bodies. */
    int64_t bytes;
};

/** Ends a stream and all its watchers; nothing is sent on it afterwards. */
struct zetcd_watch_close_request {
    /** Must equal the request id of the frame. */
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
