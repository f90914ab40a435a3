# Both companies have a truck and a freezer. A short name means the site's own device, and a name
# with the company means that company's device, in each way of reading.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-4 form=http
share site=acme device=truck since=ever with=bolt
sell site=acme device=truck by=acme
buy site=acme stream=truck/air by=bolt
add_device site=bolt device=truck kind=public
send site=bolt device=truck stream=air degrees=-18 form=http
follow site=acme share=truck:bolt
add_device site=acme device=freezer kind=private
send site=acme device=freezer stream=air degrees=-18 form=http
toggle_public site=acme device=freezer
send site=acme device=freezer stream=air degrees=-4 form=http
toggle_public site=acme device=freezer
share site=acme device=freezer since=ever with=bolt
add_device site=bolt device=freezer kind=private
follow site=acme share=freezer:bolt
