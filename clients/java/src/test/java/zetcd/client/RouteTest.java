package zetcd.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Random;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import zetcd.messages.Member;

/** Tests the rules for following the membership that the dialogues cannot reach on loopback, or in a few seconds. */
class RouteTest {
    private static Route route(String... own) {
        return route(new ClientOptions(own).withFollow(true));
    }

    private static Route route(ClientOptions options) {
        Route route = new Route(options, new Random(1));
        route.welcomed(1, 0);
        return route;
    }

    /** Spaces separate the members, and commas the addresses of one member. A member's id is its first letter. */
    private static List<Member> members(String text) {
        return Stream.of(text.split(" "))
                .map(each -> new Member(each.charAt(0))
                        .withNativeUrls(Stream.of(each.split(",")).map("tcp://"::concat).toList()))
                .toList();
    }

    private static boolean admits(Route route, String address, long cluster, char member) {
        return route.objection("tcp://" + address, Gateway.WELCOME.withClusterId(cluster).withMemberId(member)) == null;
    }

    private static List<String> listed(List<Member> members) {
        return Advertised.urls(members.stream().map(Member::nativeUrls).toList());
    }

    private static String shown(List<String> urls) {
        return String.join(" ", urls).replace("tcp://", "");
    }

    /** Lets the next connections fail, and returns where they went. */
    private static String attempts(Route route, int count) {
        return shown(Stream.generate(() -> {
            route.failed(true);
            route.next(0);
            return route.endpoint();
        }).limit(count).toList());
    }

    @Test
    void byDefaultAClientFollowsOnceAnOwnUrlThatIsNotLoopbackIsListed() {
        Route route = route(new ClientOptions("127.0.0.2:1", "a:1"));
        String[][] steps =
                {{"127.0.0.2:1 b:1", "a:1"}, {"127.0.0.2:1 a:1 b:1", "a:1 b:1"}, {"127.0.0.2:1 c:1", "c:1 a:1"}};
        for (String[] step : steps) {
            route.learn(members(step[0]), 0);
            assertEquals(step[1], shown(route.others()));
        }
    }

    @Test
    void loopbackUrlsAreLearnedOnlyOnRequest() {
        String all = "127.0.0.2:1 LocalHost:1 [::1]:1 [::ffff:127.0.0.1]:1 b:1";
        Route unset = route(new ClientOptions("a:1", "z:1"));
        Route forced = route("a:1", "z:1");
        List.of(unset, forced).forEach(each -> each.learn(members("a:1 " + all), 0));
        assertEquals("z:1 b:1", shown(unset.others()));
        assertEquals("z:1 " + all, shown(forced.others()));
    }

    @Test
    void aLearnedOrRetiredUrlMustShowTheClusterAndNoRemovedMember() {
        Route route = route("a:1", "b:1");
        route.learn(members("a:1 b:1"), 0);
        assertTrue(admits(route, "b:1", 2, 'x'));
        route.learn(members("a:1 c:1"), 0);
        for (String address : List.of("b:1", "c:1")) {
            assertTrue(admits(route, address, 1, 'c') && admits(route, address, 1, 'x'));
            assertFalse(admits(route, address, 2, 'c') || admits(route, address, 1, 'b'));
        }
        for (String source : List.of("tcp://b:1", "tcp://c:1")) {
            route.choose(source);
            route.learn(members("c:1"), 0);
        }
        assertTrue(admits(route, "b:1", 2, 'b'), "it has given a list since it was retired");
    }

    @Test
    void keysVouchForARestoredClusterAndItsUrlsStay() {
        Route route = route(new ClientOptions("a:1").withFollow(true).withCurve(new CurveKeys("k".repeat(40))));
        route.choose("tcp://b:1");
        route.learn(members("b:1 c:1"), 0);
        assertTrue(admits(route, "b:1", 2, 'x'));
        assertEquals(Route.FIRST_LIST_DELAY, route.welcomed(2, 9));
        assertEquals("c:1 b:1 a:1", attempts(route, 3));
    }

    @Test
    void firstUrlsComeFirstAndTheListIsBounded() {
        List<Member> members = members("b:1,b:2,b:3 c:1,b:1 *:1,d:2 [::]:1 0.0.0.0:1 e e:0");
        assertEquals("b:1 c:1 b:2 d:2 b:3", shown(listed(members)));
        String many = IntStream.range(1, 100).mapToObj(port -> "b:" + port).collect(Collectors.joining(","));
        List<String> listed = listed(members(many + " c:1"));
        assertEquals(Advertised.URLS_MAX, listed.size());
        assertEquals("tcp://c:1", listed.get(1));
    }

    @Test
    void anOwnUrlIsRetiredOnlyWhileItIsMissingAfterHavingBeenListed() {
        Route route = route("a:1", "b:1", "tunnel:1");
        route.learn(members("a:1 b:1"), 0);
        route.learn(members("c:1"), 0);
        assertEquals("tunnel:1 a:1 c:1 tunnel:1 a:1 b:1 tunnel:1", attempts(route, 7));
        route.learn(members("a:1 b:1"), 0);
        assertEquals("a:1 b:1 tunnel:1", attempts(route, 3));
    }

    @Test
    void listedUrlsArePreferredUntilAnUnlistedOwnOneGivesTheList() {
        Route route = route("a:1", "tunnel:1");
        String[][] steps = {{"b:1", "a:1 b:1"}, {"a:1", "b:1 a:1"}, {"tunnel:1", "a:1 tunnel:1"}};
        for (String[] step : steps) {
            route.choose("tcp://" + step[0]);
            route.learn(members("a:1 b:1"), 0);
            assertEquals(step[1], attempts(route, 2));
        }
        route.choose("tcp://b:1");
        route.learn(members("*:1"), 0);
        assertEquals("b:1 a:1", attempts(route, 2));
    }

    @Test
    void theMemberThatGaveTheListIsAskedAgainAfterAMinute() {
        Route route = route("a:1", "b:1");
        assertEquals(Route.FIRST_LIST_DELAY, route.welcomed(1, 5));
        route.learn(List.of(), 7);
        assertEquals(7 + Route.LIST_INTERVAL, route.welcomed(1, 9));
        route.failed(true);
        assertEquals(Route.FIRST_LIST_DELAY, route.welcomed(1, 9));
    }

    @Test
    void refusalsAreFinalOnlyAfterTheSpareHasFailed() {
        Route route = route("a:1");
        route.learn(members("b:1 c:1"), 0);
        route.failed(true);
        ZetcdException refusal = new NotConnectedException("not you");
        route.refused(refusal);
        assertNull(route.finalRefusal());
        route.failed(true);
        assertSame(refusal, route.finalRefusal());
    }
}
