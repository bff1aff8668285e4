<?xml version="1.0" encoding="UTF-8"?>
<testResults version="1.2">
<httpSample t="88" it="0" lt="72" ct="57" ts="1798252977113" s="true" lb="Menü, &quot;/cart/1&quot;" rc="200" rm="OK" tn="Users 1-1" dt="" by="117" sby="119" ng="1" na="1">
  <responseData class="java.lang.String">Non-TEXT response data, cannot record: ()</responseData>
  <java.net.URL>http://127.0.0.1:24810/cart/1</java.net.URL>
</httpSample>
<httpSample t="5" it="0" lt="5" ct="1" ts="1798252977228" s="false" lb="Menü, &quot;/cart/2&quot;" rc="500" rm="Internal Server Error" tn="Users 1-1" dt="" by="136" sby="119" ng="1" na="1">
  <responseData class="java.lang.String">Non-TEXT response data, cannot record: ()</responseData>
  <java.net.URL>http://127.0.0.1:24810/cart/2</java.net.URL>
</httpSample>
<httpSample t="305" it="0" lt="305" ct="0" ts="1798252977243" s="true" lb="Menü, &quot;/slow&quot;" rc="200" rm="OK" tn="Users 1-1" dt="" by="117" sby="117" ng="1" na="1">
  <responseData class="java.lang.String">Non-TEXT response data, cannot record: ()</responseData>
  <java.net.URL>http://127.0.0.1:24810/slow</java.net.URL>
</httpSample>

</testResults>
